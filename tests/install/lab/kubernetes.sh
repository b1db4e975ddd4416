# shellcheck shell=bash
# Kubernetes: the control plane and CoreDNS on 10.0.0.9, and three machines with containerd, a kubelet and kube-proxy.
# Each $LAB/layers/TAG is the image holdfast:TAG. Read by `lab`.

# image NAME LAYER ENTRYPOINT: write its configuration, and print its entry of the manifest.
image()
{
    local sum file=${1//[^a-z0-9]/}.json
    sum=$(sha256sum <"$LAB/layers/$2" | cut -c-64)
    echo '{"architecture": "amd64", "os": "linux", "rootfs": {"type": "layers", "diff_ids": ["sha256:'"$sum"'"]},
        "config": {"User": "999:999", "Env": ["PATH=/usr/local/bin:/usr/bin"], "Entrypoint": '"$3}}" >"$file"
    echo '{"Config": "'"$file"'", "RepoTags": ["'"$1"'"], "Layers": ["layers/'"$2"'"]}'
}

images()
{
    local layer entries=""
    for layer in "$LAB"/layers/*; do entries+=$(image "holdfast:${layer##*/}" "${layer##*/}" '["holdfastd"]'),; done
    echo "[$entries $(image localhost/pause:1 "${layer##*/}" '["sleep", "9999999"]')]" >manifest.json
    tar -cf images.tar -C "$LAB" layers -C "$PWD" -- *.json
}

# Twenty local volumes on each machine. One whose claim was deleted is not used again, so a new claim gets an empty one.
volumes()
{
    echo '{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: kubernetes.io/no-provisioner,
      volumeBindingMode: WaitForFirstConsumer, allowVolumeExpansion: true,
      metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}}' | sed '1i---'
    for name in m{1..3}-{1..20}; do
        mkdir -p "volumes/$name/lost+found"
        echo "---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: $name}, spec: {capacity: {storage: 200Gi}, storageClassName: local,
  accessModes: [ReadWriteOnce], local: {path: $S/volumes/$name}, nodeAffinity: {required: {nodeSelectorTerms: [
  {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [${name%-*}]}]}]}}}}"
    done
}

start()
{
    local token
    images
    openssl req -x509 -newkey rsa:2048 -nodes -keyout api.key -out api.crt -subj /CN=api \
        -addext subjectAltName=IP:10.0.0.9,IP:10.96.0.1 2>/dev/null
    token=$(openssl rand -hex 16) && echo "$token,admin,1,system:masters" >tokens
    kubectl config set-cluster lab --server=https://10.0.0.9:6443 --certificate-authority=api.crt --embed-certs
    kubectl config set-credentials admin --token="$token"
    kubectl config set-context lab --cluster=lab --user=admin && kubectl config use-context lab
    etcd --data-dir /run/etcd &>etcd.log &
    kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=10.0.0.9 --token-auth-file=tokens \
        --tls-cert-file=api.crt --tls-private-key-file=api.key --authorization-mode=RBAC --service-account-issuer=lab \
        --service-account-key-file=api.key --service-account-signing-key-file=api.key \
        --service-cluster-ip-range=10.96.0.0/24 --kubelet-preferred-address-types=InternalIP &>api.log &
    await kubectl get --raw /readyz
    for part in controller-manager scheduler; do
        kube-$part --kubeconfig=kubeconfig --leader-elect=false --secure-port=0 &>$part.log &
    done
    # As in a usual cluster, answers and denials are cached for 30 s. Names outside the cluster do not exist.
    cat >Corefile <<END
cluster.local {
    bind 10.0.0.9
    kubernetes cluster.local {
        kubeconfig $KUBECONFIG lab
        ttl 30
    }
    cache 30
}
. {
    bind 10.0.0.9
    template ANY ANY {
        rcode NXDOMAIN
    }
}
END
    coredns -pidfile coredns.pid &>coredns.log &
    for i in 1 2 3; do boot $i; ip route add 10.244.$i.0/24 via 10.0.0.$i; done
    ip route add 10.96.0.0/24 via 10.0.0.1 # the Services
    volumes | kubectl create -f - >/dev/null
    await kubectl wait --for=condition=Ready node/m{1,2,3} --timeout=5s
}

machine()
{
    settle && mount --make-rshared /
    for other in 1 2 3; do [ $other = "$1" ] || ip route add 10.244.$other.0/24 via 10.0.0.$other; done
    mkdir -p cni
    echo '{"cniVersion": "0.4.0", "name": "pods", "type": "bridge", "isDefaultGateway": true, "hairpinMode": true,
        "ipam": {"type": "host-local", "subnet": "10.244.'"$1"'.0/24"}}' >cni/pods.conf
    cat >containerd.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {bin_dir = "$LAB/deb/usr/lib/cni", conf_dir = "$PWD/cni"}
END
    cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
featureGates: {KubeletInUserNamespace: true}
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [10.0.0.9]
clusterDomain: cluster.local
failCgroupV1: false
failSwapOn: false
localStorageCapacityIsolation: false
evictionHard: {memory.available: 10Mi}
imageGCHighThresholdPercent: 100
volumePluginDir: /var/lib/plugins
END
    containerd -c containerd.toml &>>containerd.log &
    await ctr version
    ctr -n k8s.io images import "$S/images.tar"
    kubelet --config=kubelet.yaml --kubeconfig="$KUBECONFIG" --node-ip="10.0.0.$1" \
        --node-labels="topology.kubernetes.io/zone=zone$1" &>>kubelet.log &
    kube-proxy --kubeconfig="$KUBECONFIG" --masquerade-all --conntrack-max-per-core=0 \
        --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0 &>>proxy.log &
    sleep infinity & wait
}

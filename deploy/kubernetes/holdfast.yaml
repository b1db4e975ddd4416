# Three nodes with a disk each, on machines that do not fail together, and a gateway for programs that speak HTTP.
# README.md in this folder says how to begin, to add nodes and to back up.
apiVersion: v1
kind: Service
metadata:
  name: holdfast
  labels: {app: holdfast}
spec:
  # The nodes by name, as holdfast-0.holdfast: clients and the other nodes speak to each of them.
  clusterIP: None
  publishNotReadyAddresses: true # nodes find each other before they are ready
  selector: {app: holdfast}
  ports:
    - {name: clients, port: 7400}
    - {name: peers, port: 7401}
    - {name: http, port: 7402}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: holdfast}
---
# Port 7402 needs no login, and shows the names and sizes of all queues. Kubernetes always lets its probes through.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: holdfast
spec:
  podSelector:
    matchLabels: {app: holdfast}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7400}]
    - ports: [{port: 7401}]
      from:
        - podSelector:
            matchLabels: {app: holdfast}
    - ports: [{port: 7402}]
      from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
  labels: {app: holdfast}
spec:
  serviceName: holdfast
  replicas: 3 # Change it here, not with kubectl scale: applying this file resets it.
  podManagementPolicy: Parallel # the founding nodes wait for each other
  selector:
    matchLabels: {app: holdfast}
  template:
    metadata:
      labels: {app: holdfast}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "7402"}
    spec:
      terminationGracePeriodSeconds: 30
      securityContext: {runAsNonRoot: true, runAsUser: 999, fsGroup: 999, seccompProfile: {type: RuntimeDefault}}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: holdfast}
      containers:
        - name: holdfastd
          image: holdfast:0.5.0
          env:
            - {name: FOUNDERS, value: "3"} # never change it: the first nodes, which found the cluster
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: HOLDFAST_TLS_CA, value: /etc/holdfast/tls.crt} # for the tool
          command: [/bin/sh, -c]
          args:
            - |
              number=${HOSTNAME##*-}
              name=${HOSTNAME%-*}
              found=; [ "$number" -ge "$FOUNDERS" ] || found=--bootstrap
              peers= i=0
              while [ "$i" -lt "$FOUNDERS" ] || [ "$i" -le "$number" ]; do
                peers=$peers${peers:+,}$((i + 1))@$name-$i.holdfast:7401 i=$((i + 1))
              done
              exec holdfastd --node-id $((number + 1)) --data /var/lib/holdfast/data \
                --listen 0.0.0.0:7400 --peer-listen 0.0.0.0:7401 --http-listen 0.0.0.0:7402 \
                --advertise "$HOSTNAME.holdfast.$NAMESPACE.svc:7400" --peers "$peers" $found \
                --secret-file /etc/holdfast/secret --auth yes --root-token-file /etc/holdfast/root-token \
                --tls-cert /etc/holdfast/tls.crt --tls-key /etc/holdfast/tls.key --peer-tls-ca /etc/holdfast/tls.crt \
                --peer-tls-cert /etc/holdfast/tls.crt --peer-tls-key /etc/holdfast/tls.key
          ports:
            - {name: clients, containerPort: 7400}
            - {name: peers, containerPort: 7401}
            - {name: http, containerPort: 7402}
          startupProbe: # loading a large state takes as long as it takes
            httpGet: {path: /healthz, port: http}
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
          resources:
            requests: {cpu: "1", memory: 512Mi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/holdfast}
            - {name: secrets, mountPath: /etc/holdfast, readOnly: true}
      volumes:
        - name: secrets
          secret: {secretName: holdfast, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
---
apiVersion: v1
kind: Service
metadata:
  name: holdfast-gateway
  labels: {app: holdfast-gateway}
spec:
  selector: {app: holdfast-gateway}
  ports:
    - {name: http, port: 7480}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast-gateway
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: holdfast-gateway}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: holdfast-gateway
  labels: {app: holdfast-gateway}
spec:
  replicas: 2
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels: {app: holdfast-gateway}
  template:
    metadata:
      labels: {app: holdfast-gateway}
    spec:
      terminationGracePeriodSeconds: 30 # drain-time, and up to 10 s for open requests
      securityContext: {runAsNonRoot: true, runAsUser: 999, fsGroup: 999, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: holdfast-gateway}
      containers:
        - name: gateway
          image: holdfast:0.5.0
          command: [holdfast-gateway]
          args:
            - --cluster=holdfast-0.holdfast:7400,holdfast-1.holdfast:7400,holdfast-2.holdfast:7400
            - --cluster-tls-ca=/etc/holdfast/tls.crt
            - --http-listen=0.0.0.0:7480
            - --grpc-listen=off
            - --beanstalk-listen=off
            - --auth
            - --key-secret-file=/etc/holdfast/key-secret
            # The Service sends requests for a moment after SIGTERM. The drain serves them, so no preStop pause is needed.
            - --drain-time=10s
            - --allow-insecure
          ports:
            - {name: http, containerPort: 7480}
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2 # it waits up to 1.5 s for the cluster
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            failureThreshold: 6
          resources:
            requests: {cpu: 250m, memory: 256Mi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secrets, mountPath: /etc/holdfast, readOnly: true}
      volumes:
        - name: secrets
          secret:
            secretName: holdfast
            defaultMode: 0440
            items: [{key: tls.crt, path: tls.crt}, {key: key-secret, path: key-secret}]
---
# The whole state, every night. `kubectl cp` or a volume of your own takes it further.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: holdfast-backup
spec:
  schedule: "17 2 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: OnFailure
          securityContext: {runAsNonRoot: true, runAsUser: 999, fsGroup: 999, seccompProfile: {type: RuntimeDefault}}
          containers:
            - name: backup
              image: holdfast:0.5.0
              command: [/bin/sh, -c]
              args:
                - >-
                  holdfast --cluster holdfast-0.holdfast:7400,holdfast-1.holdfast:7400,holdfast-2.holdfast:7400
                  --tls-ca /etc/holdfast/tls.crt --token-file /etc/holdfast/root-token cluster backup /backups/new &&
                  holdfast cluster check-backup /backups/new && mv /backups/new "/backups/$(date +%A)"
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: backups, mountPath: /backups}
                - {name: secrets, mountPath: /etc/holdfast, readOnly: true}
          volumes:
            - name: backups
              persistentVolumeClaim: {claimName: holdfast-backups}
            - name: secrets
              secret: {secretName: holdfast, defaultMode: 0440}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: holdfast-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 20Gi}

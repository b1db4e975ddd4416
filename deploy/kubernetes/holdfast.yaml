# Generated from the chart by deploy/kubernetes/generate (2011683422). See README.md.
---
# Port 7402 has no TLS, so only Prometheus may reach it. Kubernetes always lets its probes through.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: "holdfast"}
spec:
  podSelector: {matchLabels: {app: "holdfast"}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7400}]
    - ports: [{port: 7401}]
      from: [{podSelector: {matchLabels: {app: "holdfast"}}}]
    - ports: [{port: 7402}]
      from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: "monitoring"}}}]
---
apiVersion: v1
kind: Service
metadata: {name: "holdfast", labels: {app: "holdfast"}}
spec:
  clusterIP: None # Each node has a name of its own.
  publishNotReadyAddresses: true # Nodes must find each other before they are ready.
  selector: {app: "holdfast"}
  ports: [{name: clients, port: 7400}, {name: peers, port: 7401}, {name: http, port: 7402}]
---
apiVersion: v1
kind: Service
metadata:
  name: holdfast-client
  labels: {app: "holdfast"}
spec:
  type: ClusterIP
  selector: {app: "holdfast"}
  ports: [{name: clients, port: 7400}]
---
apiVersion: v1
kind: Service
metadata:
  name: holdfast-gateway
  labels: {app: holdfast-gateway}
spec:
  type: ClusterIP
  selector: {app: holdfast-gateway}
  ports:
    - {name: "http", port: 7480}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: "holdfast"}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: "holdfast"}}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: "holdfast"} # Pods take the name of the nodes' Service from it.
automountServiceAccountToken: false
---
# This is not in the pod template, so that resizing restarts no node.
apiVersion: v1
kind: ConfigMap
metadata: {name: "holdfast"}
data: {nodes: "3"}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: "holdfast", labels: {app: "holdfast"}}
spec:
  serviceName: "holdfast"
  replicas: 3
  podManagementPolicy: Parallel # The nodes wait for each other.
  minReadySeconds: 35 # Clients may get a pod's old address from DNS for 30 s.
  selector: {matchLabels: {app: "holdfast"}}
  template:
    metadata:
      labels: {"app":"holdfast"}
      annotations: {"kubectl.kubernetes.io/default-container":"holdfastd","prometheus.io/port":"7402","prometheus.io/scrape":"true"}
    spec:
      serviceAccountName: "holdfast"
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: "holdfast"}}}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: "holdfast"}}
      initContainers:
        - name: maintenance
          image: "holdfast:0.10.0"
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAME, valueFrom: {fieldRef: {fieldPath: spec.serviceAccountName}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: HOLDFAST_TLS_CA, value: /etc/holdfast/ca.crt}
            - {name: MAINTENANCE, valueFrom: {configMapKeyRef: {name: holdfast-maintenance, key: reason, optional: true}}}
          command:
            - /bin/sh
            - -ec
            - |
              # A new volume may replace a lost one. The first node creates no cluster until its member file is removed.
              [ "${POD##*-}" != 0 ] || [ -d data ] || { touch data.member && sync .; }
              if [ -n "${MAINTENANCE:-}" ]; then
                echo "The node stays stopped for maintenance: $MAINTENANCE"
                trap 'exit 1' TERM
                while :; do sleep 1; done
              fi
            - sh
          workingDir: /var/lib/holdfast
          resources: {"limits":{"memory":"2Gi"},"requests":{"cpu":"1","memory":"512Mi"}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/holdfast}
            - {name: credentials, mountPath: /etc/holdfast, readOnly: true}
      containers:
        - name: holdfastd
          image: "holdfast:0.10.0"
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAME, valueFrom: {fieldRef: {fieldPath: spec.serviceAccountName}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: HOLDFAST_TLS_CA, value: /etc/holdfast/ca.crt}
            - {name: NODES, valueFrom: {configMapKeyRef: {name: "holdfast", key: nodes}}}
          command:
            - /bin/sh
            - -ec
            - |
              id=$((${POD##*-} + 1)) peers=
              for i in $(seq $((id > NODES ? id : NODES))); do
                peers=$peers${peers:+,}$i@$NAME-$((i - 1)).$NAME:7401
              done
              # An empty member file marks a new volume. The Job of an installation says whether it is the first one.
              is_new() { [ -e data.member ] && [ ! -s data.member ]; }
              if [ -n "${BOOTSTRAP_HOST:-}" ] && is_new; then
                while sleep 1 && is_new; do
                  answer=$(timeout 5 nc "$BOOTSTRAP_HOST" "$BOOTSTRAP_PORT" </dev/null 2>/dev/null) || continue
                  if [ "$answer" = "bootstrap $NAME" ] && is_new; then rm data.member; fi
                done &
              fi
              exec holdfastd --node-id $id --peers "$peers" --data "$PWD/data" --bootstrap "$@"
            - sh
          args:
            - --listen=[::]:7400
            - --peer-listen=[::]:7401
            - --http-listen=[::]:7402
            - --advertise=$(POD).$(NAME).$(NAMESPACE).svc:7400
            - --secret-file=/etc/holdfast/secret
            - --auth=yes
            - --root-token-file=/etc/holdfast/root-token
            - --tls-cert=/etc/holdfast/tls.crt
            - --tls-key=/etc/holdfast/tls.key
            - --peer-tls-cert=/etc/holdfast/tls.crt
            - --peer-tls-key=/etc/holdfast/tls.key
            - --peer-tls-ca=/etc/holdfast/ca.crt
          workingDir: /var/lib/holdfast
          ports: [{name: clients, containerPort: 7400}, {name: peers, containerPort: 7401}, {name: http, containerPort: 7402}]
          startupProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 2, failureThreshold: 900}
          livenessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 10, failureThreshold: 6}
          readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 2}
          resources: {"limits":{"memory":"2Gi"},"requests":{"cpu":"1","memory":"512Mi"}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/holdfast}
            - {name: credentials, mountPath: /etc/holdfast, readOnly: true}
      volumes:
        - name: credentials
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: "holdfast", items: [{key: tls.crt, path: ca.crt}]}
              - secret: {name: "holdfast"}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: "20Gi"}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: holdfast-gateway}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: holdfast-gateway}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: holdfast-gateway, labels: {app: holdfast-gateway}}
spec:
  replicas: 2
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  selector: {matchLabels: {app: holdfast-gateway}}
  template:
    metadata:
      labels: {"app":"holdfast-gateway"}
      annotations: {"kubectl.kubernetes.io/default-container":"gateway"}
    spec:
      serviceAccountName: "holdfast"
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: holdfast-gateway}}
      initContainers:
        - name: login # Only this container has the root token.
          image: "holdfast:0.10.0"
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAME, valueFrom: {fieldRef: {fieldPath: spec.serviceAccountName}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: HOLDFAST_TLS_CA, value: /etc/holdfast/ca.crt}
            - {name: HOLDFAST_CLUSTER, value: "$(NAME)-0.$(NAME).$(NAMESPACE).svc:7400,$(NAME)-1.$(NAME).$(NAMESPACE).svc:7400,$(NAME)-2.$(NAME).$(NAMESPACE).svc:7400"}
            - {name: HOLDFAST_TOKEN, valueFrom: {secretKeyRef: {name: "holdfast", key: root-token}}}
          resources: {requests: {cpu: 100m, memory: 64Mi}}
          volumeMounts:
            - {name: credentials, mountPath: /etc/holdfast, readOnly: true}
            - {name: login, mountPath: /run/holdfast}
            - {name: keys, mountPath: /etc/keys, readOnly: true}
          command:
            - /bin/sh
            - -ec
            - |
              # The readiness probe needs a login. Its token is derived, so it is the same in every pod and in every backup.
              umask 077
              { echo gateway login; cat "$1/key-secret"; } | sha256sum | cut -c -64 >token
              trap 'exit 1' TERM
              until
                { holdfast user show holdfast-gateway || holdfast user create holdfast-gateway --no-password; } &&
                  holdfast user grant holdfast-gateway holdfast-gateway/probe receive &&
                  holdfast user token holdfast-gateway pods --new-token-file token
              do sleep 1; done
              # The Secret of release 0.4.0 has a self-signed certificate and no ca.crt.
              if [ -e "$1/ca.crt" ]; then ca=ca.crt; else ca=tls.crt; fi
              ln -sf /etc/holdfast/$ca ca.crt
            - sh
          args: [/etc/keys]
          workingDir: /run/holdfast
      containers:
        - name: gateway
          image: "holdfast:0.10.0"
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAME, valueFrom: {fieldRef: {fieldPath: spec.serviceAccountName}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: HOLDFAST_TLS_CA, value: /etc/holdfast/ca.crt}
          command: [holdfast-gateway]
          args:
            - --cluster=$(NAME)-0.$(NAME).$(NAMESPACE).svc:7400,$(NAME)-1.$(NAME).$(NAMESPACE).svc:7400,$(NAME)-2.$(NAME).$(NAMESPACE).svc:7400
            - --cluster-tls-ca=/run/holdfast/ca.crt
            - --token-file=/run/holdfast/token
            - --key-secret-file=/etc/holdfast/key-secret
            - --http-listen=[::]:7480
            - --grpc-listen=off
            - --auth
            - --tls-cert=/etc/gateway-tls/tls.crt
            - --tls-key=/etc/gateway-tls/tls.key
            - --drain-time=10s # The Service still sends requests for a moment after SIGTERM.
          ports: [{name: http, containerPort: 7480}]
          readinessProbe: {httpGet: {path: /readyz, port: http, scheme: HTTPS}, periodSeconds: 2, timeoutSeconds: 2}
          livenessProbe: {httpGet: {path: /healthz, port: http, scheme: HTTPS}, failureThreshold: 6}
          resources: {"limits":{"memory":"2Gi"},"requests":{"cpu":"250m","memory":"256Mi"}}
          volumeMounts:
            - {name: login, mountPath: /run/holdfast, readOnly: true}
            - {name: keys, mountPath: /etc/holdfast, readOnly: true}
            - {name: tls, mountPath: /etc/gateway-tls, readOnly: true}
      volumes:
        - name: credentials
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: "holdfast", items: [{key: tls.crt, path: ca.crt}]}
              - secret: {name: "holdfast"}
        - {name: login, emptyDir: {medium: Memory}}
        - name: keys
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: "holdfast", items: [{key: key-secret, path: key-secret}]}
              - secret:
                  name: "holdfast"
                  items: [{key: ca.crt, path: ca.crt}, {key: tls.crt, path: tls.crt}]
                  optional: true
        - {name: tls, secret: {secretName: holdfast-gateway, defaultMode: 0440}}
---
# The CLI with all permissions, the backups and the archive. This pod also starts while the cluster is down.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: holdfast-admin, labels: {app: holdfast-admin}}
spec:
  serviceName: holdfast-admin
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: holdfast-admin}}
  template:
    metadata:
      labels: {"app":"holdfast-admin"}
      annotations: {"kubectl.kubernetes.io/default-container":"admin"}
    spec:
      serviceAccountName: "holdfast"
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: admin
          image: "holdfast:0.10.0"
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAME, valueFrom: {fieldRef: {fieldPath: spec.serviceAccountName}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: HOLDFAST_TLS_CA, value: /etc/holdfast/ca.crt}
            - {name: HOLDFAST_CLUSTER, value: "$(NAME)-0.$(NAME).$(NAMESPACE).svc:7400,$(NAME)-1.$(NAME).$(NAMESPACE).svc:7400,$(NAME)-2.$(NAME).$(NAMESPACE).svc:7400"}
            - {name: HOLDFAST_TOKEN, valueFrom: {secretKeyRef: {name: "holdfast", key: root-token}}}
          resources: {requests: {cpu: 100m, memory: 64Mi}}
          volumeMounts:
            - {name: credentials, mountPath: /etc/holdfast, readOnly: true}
            - {name: archive, mountPath: /srv}
            - {name: backups, mountPath: /backups}
            - {name: tmp, mountPath: /tmp}
            - {name: metrics, mountPath: /etc/metrics, readOnly: true}
          command: [/bin/sh, -c]
          args:
            - |
              trap exit TERM
              allow_metrics() {
                # Let the token in the file $1 read the metrics. Its Secret may be created later, and the cluster may be down.
                until
                  [ -s "$1" ] &&
                    { holdfast user show prometheus || holdfast user create prometheus --no-password; } &&
                    holdfast user grant prometheus _metrics view &&
                    holdfast user token prometheus chart --new-token-file "$1"
                do sleep 2; done
              }
              allow_metrics /etc/metrics/token &
              while sleep 1h; do [ ! -d /srv/archive ] || holdfast archive verify /srv/archive; sleep 23h; done &
              wait
        - name: archiver
          image: "holdfast:0.10.0"
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAME, valueFrom: {fieldRef: {fieldPath: spec.serviceAccountName}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: HOLDFAST_TLS_CA, value: /etc/holdfast/ca.crt}
            - {name: HOLDFAST_CLUSTER, value: "$(NAME)-0.$(NAME).$(NAMESPACE).svc:7400,$(NAME)-1.$(NAME).$(NAMESPACE).svc:7400,$(NAME)-2.$(NAME).$(NAMESPACE).svc:7400"}
            - {name: HOLDFAST_TOKEN, valueFrom: {secretKeyRef: {name: "holdfast", key: root-token}}}
          resources: {requests: {cpu: 100m, memory: 64Mi}}
          volumeMounts:
            - {name: credentials, mountPath: /etc/holdfast, readOnly: true}
            - {name: archive, mountPath: /srv}
          command: [holdfast, archive, run, /srv/archive, "--keep=3d"]
      volumes:
        - name: credentials
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: "holdfast", items: [{key: tls.crt, path: ca.crt}]}
              - secret: {name: "holdfast"}
        - {name: backups, persistentVolumeClaim: {claimName: holdfast-backups}}
        - {name: tmp, emptyDir: {}}
        - {name: metrics, secret: {secretName: holdfast-metrics, defaultMode: 0440, optional: true}}
  volumeClaimTemplates:
    - metadata: {name: archive}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: "100Gi"}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: holdfast-backup}
spec:
  schedule: "17 2 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        metadata:
          labels: {}
          annotations: {}
        spec:
          serviceAccountName: "holdfast"
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 999
            fsGroup: 999
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: {type: RuntimeDefault}
          affinity:
            podAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {"app":"holdfast-admin"}}}
          restartPolicy: OnFailure
          containers:
            - name: backup
              image: "holdfast:0.10.0"
              securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
              env:
                - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
                - {name: NAME, valueFrom: {fieldRef: {fieldPath: spec.serviceAccountName}}}
                - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
                - {name: HOLDFAST_TLS_CA, value: /etc/holdfast/ca.crt}
                - {name: HOLDFAST_CLUSTER, value: "$(NAME)-0.$(NAME).$(NAMESPACE).svc:7400,$(NAME)-1.$(NAME).$(NAMESPACE).svc:7400,$(NAME)-2.$(NAME).$(NAMESPACE).svc:7400"}
                - {name: HOLDFAST_TOKEN, valueFrom: {secretKeyRef: {name: "holdfast", key: root-token}}}
              resources: {requests: {cpu: 100m, memory: 64Mi}}
              volumeMounts:
                - {name: credentials, mountPath: /etc/holdfast, readOnly: true}
                - {name: backups, mountPath: /backups}
              command:
                - /bin/sh
                - -ec
                - |
                  # A backup replaces that of the same weekday only if it is intact and of the same cluster.
                  cluster_of() { holdfast cluster check-backup "$1" --json | sed -n 's/.*"cluster_id": *"\([0-9a-f]*\)".*/\1/p' | grep .; }
                  day=$(date +%A)
                  holdfast cluster backup new
                  new=$(cluster_of new)
                  if [ -e "$day" ]; then
                    old=$(cluster_of "$day") || old=unreadable
                    [ "$old" = "$new" ] || mv -v "$day" "$day.$old"
                  fi
                  mv new "$day"
                  sync .
                - sh
              workingDir: /backups
          volumes:
            - name: credentials
              projected:
                defaultMode: 0440
                sources:
                  - secret: {name: "holdfast", items: [{key: tls.crt, path: ca.crt}]}
                  - secret: {name: "holdfast"}
            - {name: backups, persistentVolumeClaim: {claimName: holdfast-backups}}

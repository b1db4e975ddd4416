image:
  repository: holdfast
  tag: "" # By default, the chart's version. Quote it, because YAML reads 1.10 as the number 1.1.
  pullSecrets: [] # As in a pod: [{name: registry}]

# `helm install` creates the Secrets if they are missing, and lets empty nodes create a cluster. Turn this off with
# `helm template` and Argo CD, for which every run is an installation.
bootstrap: true

nodes:
  replicas: 3 # Read "Resize" in the manual before you change it.
  size: 20Gi # To change it later, follow "Grow the volumes" in the manual.
  storageClass: ""
  separateMachines: true # Turn it off only for trying out.
  separateZones: false # Nodes always prefer different zones. This makes an even spread a requirement.
  args: [] # Further options of holdfastd, such as --profile=calm
  resources:
    requests: {cpu: "1", memory: 512Mi}
    limits: {memory: 2Gi}
  serviceType: ClusterIP # Of the Service NAME-client.
  serviceAnnotations: {} # Of that Service, for example to make its load balancer internal.

tls:
  secretName: "" # A Secret with tls.crt, tls.key and ca.crt, such as cert-manager's. By default, the Secret NAME.
  # For the certificates that `helm install` creates:
  clusterDomain: cluster.local
  extraNames: []
  extraAddresses: []

gateway:
  replicas: 2
  # Further options of holdfast-gateway, such as --grpc-listen=0.0.0.0:8081. The gateways serve HTTPS with the
  # certificate in the Secret NAME-gateway, unless these have --tls-cert, or --allow-insecure for plain HTTP.
  args: []
  ports: {http: 7480} # Of the Service. Add those that args opens.
  secretName: "" # A Secret with files that args needs. It is mounted at /etc/gateway.
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 2Gi}
  serviceType: ClusterIP
  serviceAnnotations: {}

backup:
  schedule: 17 2 * * *
  size: 160Gi # For seven backups and the one that is being written. See "Grow the volumes" in the manual.
  storageClass: ""

archive:
  enabled: true
  keep: 3d
  size: 100Gi # To change it later, follow "Grow the volumes" in the manual.
  storageClass: ""

# Queues, topics and users in the format of `holdfast apply`. Each installation and upgrade applies them; if that
# fails, see `kubectl logs holdfast-definitions`. Example: {queues: [{name: shop/mail, attributes: {lease: 2m}}]}
definitions: {}

monitoring:
  namespace: monitoring # The NetworkPolicy opens the nodes' metrics only to this one.
  podMonitor: false # Needs the Prometheus operator. It logs in with the token in the Secret NAME-metrics.
  labels: {} # Of the PodMonitors.

# For all pods:
nodeSelector: {}
tolerations: []
podAnnotations: {}
podLabels: {} # The label `app` belongs to the chart.
priorityClassName: ""

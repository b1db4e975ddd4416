{{- $name := .Release.Name -}}
apiVersion: v1
kind: Service
metadata: {name: {{ quote $name }}, labels: {app: {{ quote $name }}}}
spec:
  clusterIP: None # Each node has a name of its own.
  publishNotReadyAddresses: true # Nodes must find each other before they are ready.
  selector: {app: {{ quote $name }}}
  ports: [{name: clients, port: 7400}, {name: peers, port: 7401}, {name: http, port: 7402}]
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-client
  labels: {app: {{ quote $name }}}
  {{- with .Values.nodes.serviceAnnotations }}
  annotations: {{ include "holdfast.texts" (list .) }}
  {{- end }}
spec:
  type: {{ .Values.nodes.serviceType }}
  selector: {app: {{ quote $name }}}
  ports: [{name: clients, port: 7400}]
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-gateway
  labels: {app: {{ $name }}-gateway}
  {{- with .Values.gateway.serviceAnnotations }}
  annotations: {{ include "holdfast.texts" (list .) }}
  {{- end }}
spec:
  type: {{ .Values.gateway.serviceType }}
  selector: {app: {{ $name }}-gateway}
  ports:
    {{- range $key, $port := .Values.gateway.ports }}
    - {name: {{ quote $key }}, port: {{ $port }}}
    {{- end }}
---
# Port 7402 has no TLS, so only Prometheus may reach it. Kubernetes always lets its probes through.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: {{ quote $name }}}
spec:
  podSelector: {matchLabels: {app: {{ quote $name }}}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7400}]
    - ports: [{port: 7401}]
      from: [{podSelector: {matchLabels: {app: {{ quote $name }}}}}]
    - ports: [{port: 7402}]
      from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: {{ include "holdfast.text" .Values.monitoring.namespace | quote }}}}}]
{{- if .Values.monitoring.podMonitor }}
{{- range $app, $tls := dict $name "" (print $name "-gateway") (include "holdfast.gatewayTls" .) }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {name: {{ quote $app }}, labels: {{ include "holdfast.texts" (list $.Values.monitoring.labels) }}}
spec:
  jobLabel: app
  selector: {matchLabels: {app: {{ quote $app }}}}
  podMetricsEndpoints:
    - port: http
      interval: 5s
      authorization: {credentials: {name: {{ $name }}-metrics, key: token}}
      {{- if eq $tls "chart" }}
      scheme: https
      tlsConfig: {serverName: {{ $app }}, ca: {secret: {name: {{ $app }}, key: ca.crt}}}
      {{- else if $tls }}
      scheme: https
      tlsConfig: {insecureSkipVerify: true} # The chart knows neither the name nor the CA of this certificate.
      {{- end }}
      relabelings: [{sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}]
{{- end }}
{{- end }}

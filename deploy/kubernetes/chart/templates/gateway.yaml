{{- $name := print .Release.Name "-gateway" }}
{{- $tls := include "holdfast.gatewayTls" . -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: {{ $name }}}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: {{ $name }}}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ $name }}, labels: {app: {{ $name }}}}
spec:
  replicas: {{ .Values.gateway.replicas }}
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  selector: {matchLabels: {app: {{ $name }}}}
  template:
    metadata:
      {{- include "holdfast.metadata" (list . (dict "app" $name) (dict "kubectl.kubernetes.io/default-container" "gateway")) | nindent 6 }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: {{ $name }}}}
      initContainers:
        - name: login # Only this container has the root token.
          {{- include "holdfast.cli" . | nindent 10 }}
            - {name: login, mountPath: /run/holdfast}
            - {name: keys, mountPath: /etc/keys, readOnly: true}
          {{- include "holdfast.script" (.Files.Get "scripts/login.sh") | nindent 10 }}
          args: [/etc/keys]
          workingDir: /run/holdfast
      containers:
        - name: gateway
          {{- include "holdfast.container" . | nindent 10 }}
          command: [holdfast-gateway]
          args:
            - --cluster={{ include "holdfast.addresses" . }}
            - --cluster-tls-ca=/run/holdfast/ca.crt
            - --token-file=/run/holdfast/token
            - --key-secret-file=/etc/holdfast/key-secret
            - --http-listen=[::]:7480
            - --grpc-listen=off
            - --auth
            {{- if eq $tls "chart" }}
            - --tls-cert=/etc/gateway-tls/tls.crt
            - --tls-key=/etc/gateway-tls/tls.key
            {{- end }}
            - --drain-time=10s # The Service still sends requests for a moment after SIGTERM.
            {{- range .Values.gateway.args }}
            - {{ include "holdfast.text" . | quote }}
            {{- end }}
          ports: [{name: http, containerPort: 7480}]
          {{- $scheme := ternary "HTTPS" "HTTP" (ne $tls "") }}
          readinessProbe: {httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}, periodSeconds: 2, timeoutSeconds: 2}
          livenessProbe: {httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}, failureThreshold: 6}
          resources: {{ toJson .Values.gateway.resources }}
          volumeMounts:
            - {name: login, mountPath: /run/holdfast, readOnly: true}
            - {name: keys, mountPath: /etc/holdfast, readOnly: true}
            {{- if eq $tls "chart" }}
            - {name: tls, mountPath: /etc/gateway-tls, readOnly: true}
            {{- end }}
            {{- if .Values.gateway.secretName }}
            - {name: files, mountPath: /etc/gateway, readOnly: true}
            {{- end }}
      volumes:
        {{- include "holdfast.credentials" . | nindent 8 }}
        - {name: login, emptyDir: {medium: Memory}}
        - name: keys
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: {{ quote .Release.Name }}, items: [{key: key-secret, path: key-secret}]}
              - secret:
                  name: {{ include "holdfast.tlsSecret" . }}
                  items: [{key: ca.crt, path: ca.crt}, {key: tls.crt, path: tls.crt}]
                  optional: true
        {{- if eq $tls "chart" }}
        - {name: tls, secret: {secretName: {{ $name }}, defaultMode: 0440}}
        {{- end }}
        {{- with .Values.gateway.secretName }}
        - {name: files, secret: {secretName: {{ include "holdfast.text" . | quote }}, defaultMode: 0440}}
        {{- end }}

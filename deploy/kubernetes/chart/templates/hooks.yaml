{{- $hooks := dict "test" (list "test" (.Files.Get "scripts/test.sh")) }}
{{- with .Values.definitions }}
{{- /* Kubernetes would expand $(NAME) and $$ in plain text. */}}
{{- $script := printf "echo %s | base64 -d | holdfast --timeout 5m apply -" (toJson . | b64enc) }}
{{- $_ := set $hooks "definitions" (list "post-install,post-upgrade" $script) }}
{{- end }}
{{- range $job, $hook := $hooks }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ $.Release.Name }}-{{ $job }}
  annotations: {helm.sh/hook: {{ first $hook | quote }}}
spec:
  {{- include "holdfast.pod" $ | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: {{ $job }}
      {{- include "holdfast.cli" $ | nindent 6 }}
      {{- include "holdfast.script" (last $hook) | nindent 6 }}
      args: [{{ if and $.Values.gateway.replicas (toJson $.Values.gateway.args | contains "--tls-cert" | not) }}"http://$(NAME)-gateway:7480"{{ end }}]
  volumes:
    {{- include "holdfast.credentials" $ | nindent 4 }}
{{- end }}

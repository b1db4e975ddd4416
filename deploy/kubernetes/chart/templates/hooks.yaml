{{- /* The pods that Helm runs at certain events. If one fails, Helm 3.18 or later prints its log. */}}
{{- $name := .Release.Name }}
{{- $nodes := int .Values.nodes.replicas }}

{{- $test := dict "script" (.Files.Get "scripts/test.sh") "events" "test" "args" (list (toString $nodes)) }}
{{- if and (int .Values.gateway.replicas) (not (include "holdfast.gatewayTls" .)) }}
  {{- $_ := set $test "args" (append $test.args "http://$(NAME)-gateway:7480") }}
{{- end }}
{{- $hooks := dict "test" $test }}

{{- /* No pods at all is a pause of the whole cluster, which loses no member. For Argo CD every run is an installation,
       and it would run a pre-upgrade hook before the first one, when nothing that the pod needs exists. */}}
{{- if $nodes }}
  {{- $events := ternary "pre-rollback" "pre-upgrade,pre-rollback" .Release.IsInstall }}
  {{- $args := list (toString $nodes) }}
  {{- $_ := set $hooks "check-members" (dict "script" (.Files.Get "scripts/members.sh") "events" $events "args" $args) }}
{{- end }}

{{- /* The Secret's name follows its content, so that the pod cannot get an older version from a cache. */}}
{{- $definitions := printf "%s-definitions-%s" $name (toJson .Values.definitions | sha256sum | trunc 8) }}
{{- with .Values.definitions }}
  {{- $script := "holdfast --timeout 5m apply /etc/definitions/definitions.json" }}
  {{- $_ := set $hooks "definitions" (dict "script" $script "events" "post-install,post-upgrade" "args" list) }}
apiVersion: v1
kind: Secret
metadata: {name: {{ $definitions }}}
data: {definitions.json: {{ toJson . | b64enc | quote }}}
{{- end }}

{{- range $job, $hook := $hooks }}
{{- $annotations := dict "helm.sh/hook" $hook.events "helm.sh/hook-output-log-policy" "hook-failed" }}
{{- if eq $job "check-members" }}
  {{- $_ := set $annotations "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- end }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-{{ $job }}
  {{- include "holdfast.metadata" (list $ dict $annotations) | nindent 2 }}
spec:
  {{- include "holdfast.pod" $ | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: {{ $job }}
      {{- include "holdfast.cli" $ | nindent 6 }}
        {{- if eq $job "definitions" }}
        - {name: definitions, mountPath: /etc/definitions, readOnly: true}
        {{- end }}
      {{- include "holdfast.script" $hook.script | nindent 6 }}
      args: {{ toJson $hook.args }}
      {{- if eq $job "check-members" }}
      envFrom: [{prefix: current_, configMapRef: {name: {{ quote $name }}, optional: true}}]
      {{- end }}
  volumes:
    {{- include "holdfast.credentials" $ | nindent 4 }}
    {{- if eq $job "definitions" }}
    - {name: definitions, secret: {secretName: {{ $definitions }}, defaultMode: 0440}}
    {{- end }}
{{- end }}

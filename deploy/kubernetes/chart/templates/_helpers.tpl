{{/* After `helm upgrade --reuse-values`, values that an older chart lacked are absent, so templates must allow that. */}}

{{/* Takes a value, and gives its text. YAML reads 20261231 as a number, which a template prints as 2.0261231e+07. */}}
{{- define "holdfast.text" -}}
{{ if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{/* Takes a list of maps, and gives one map whose values are texts. Later maps win. */}}
{{- define "holdfast.texts" -}}
{{- $texts := dict }}
{{- range . }}
{{- range $key, $value := . }}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $texts $key (include "holdfast.text" $value) }}{{ end }}
{{- end }}
{{- end }}
{{- toJson $texts }}
{{- end }}

{{/* Takes the context, and the labels and the annotations that the chart gives to a pod. */}}
{{- define "holdfast.metadata" -}}
{{- $values := (first .).Values -}}
labels: {{ include "holdfast.texts" (list $values.podLabels (index . 1)) }}
annotations: {{ include "holdfast.texts" (list (index . 2) $values.podAnnotations) }}
{{- end }}

{{- define "holdfast.pod" -}}
serviceAccountName: {{ quote .Release.Name }}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ include "holdfast.texts" (list .) }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ include "holdfast.text" . | quote }}
{{- end }}
{{- end }}

{{/* It ends in env, so callers can add variables. NAME comes from a field that Kustomize renames with the Service. */}}
{{- define "holdfast.container" -}}
{{- $tag := include "holdfast.text" (.Values.image.tag | default .Chart.AppVersion) -}}
image: {{ printf "%s:%s" .Values.image.repository $tag | quote }}
securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
env:
  - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
  - {name: NAME, valueFrom: {fieldRef: {fieldPath: spec.serviceAccountName}}}
  - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
  - {name: HOLDFAST_TLS_CA, value: /etc/holdfast/ca.crt}
{{- end }}

{{- define "holdfast.addresses" -}}
{{ range until (min 3 .Values.nodes.replicas | int) }}{{ if . }},{{ end }}$(NAME)-{{ . }}.$(NAME).$(NAMESPACE).svc:7400{{ end }}
{{- end }}

{{/* A container in which the CLI has all permissions. It ends in volumeMounts. */}}
{{- define "holdfast.cli" -}}
{{ include "holdfast.container" . }}
  - {name: HOLDFAST_CLUSTER, value: "{{ include "holdfast.addresses" . }}"}
  - {name: HOLDFAST_TOKEN, valueFrom: {secretKeyRef: {name: {{ quote .Release.Name }}, key: root-token}}}
resources: {requests: {cpu: 100m, memory: 64Mi}}
volumeMounts:
  - {name: credentials, mountPath: /etc/holdfast, readOnly: true}
{{- end }}

{{- define "holdfast.tlsSecret" -}}
{{ include "holdfast.text" (.Values.tls.secretName | default .Release.Name) | quote }}
{{- end }}

{{/* Later sources win, so a certificate without a ca.crt is its own CA, as in release 0.4.0. */}}
{{- define "holdfast.credentials" -}}
- name: credentials
  projected:
    defaultMode: 0440
    sources:
      - secret: {name: {{ include "holdfast.tlsSecret" . }}, items: [{key: tls.crt, path: ca.crt}]}
      - secret: {name: {{ quote .Release.Name }}}
      {{- if .Values.tls.secretName }}
      - secret: {name: {{ include "holdfast.tlsSecret" . }}}
      {{- end }}
{{- end }}

{{/* Takes the text of a script. The container's args become its arguments. */}}
{{- define "holdfast.script" -}}
command:
  - /bin/sh
  - -ec
  - |
    {{- trimPrefix "# shellcheck shell=sh" . | trim | nindent 4 }}
  - sh
{{- end }}

{{/* Takes the labels of a pod. Pods that share a volume must run on one machine. */}}
{{- define "holdfast.beside" -}}
affinity:
  podAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {{ toJson . }}}}
{{- end }}

{{- define "holdfast.claim" -}}
accessModes: [ReadWriteOnce]
resources: {requests: {storage: {{ include "holdfast.text" .size | quote }}}}
{{- with .storageClass }}
storageClassName: {{ include "holdfast.text" . | quote }}
{{- end }}
{{- end }}

{{/* Takes a quantity such as 20Gi, and gives its bytes. Kubernetes may store 20480Mi as 20Gi, so texts cannot be compared. */}}
{{- define "holdfast.bytes" -}}
{{- $text := include "holdfast.text" . }}
{{- $unit := regexFind "[A-Za-z]*$" $text }}
{{- $units := dict "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 0x400 "Mi" 0x100000 "Gi" 0x40000000 "Ti" 0x10000000000 "Pi" 0x4000000000000 }}
{{- mulf (trimSuffix $unit $text) (get $units $unit | default 1) | int64 }}
{{- end }}

{{/* Where the gateways' certificate comes from: "args", "chart" for the Secret NAME-gateway, or empty for plain HTTP. */}}
{{- define "holdfast.gatewayTls" -}}
{{- $args := toJson .Values.gateway.args }}
{{- if contains "--tls-cert" $args }}args{{ else if not (contains "--allow-insecure" $args) }}chart{{ end }}
{{- end }}

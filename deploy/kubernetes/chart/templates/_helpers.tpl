{{- define "holdfast.pod" -}}
serviceAccountName: {{ .Release.Name }}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- range $key, $value := dict "imagePullSecrets" .Values.image.pullSecrets "nodeSelector" .Values.nodeSelector "tolerations" .Values.tolerations }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* It ends in env, so callers can add variables. NAME comes from a field that Kustomize renames with the Service. */}}
{{- define "holdfast.container" -}}
image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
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
  - {name: HOLDFAST_TOKEN, valueFrom: {secretKeyRef: {name: {{ .Release.Name }}, key: root-token}}}
resources: {requests: {cpu: 100m, memory: 64Mi}}
volumeMounts:
  - {name: credentials, mountPath: /etc/holdfast, readOnly: true}
{{- end }}

{{/* Later sources win, so a certificate without a ca.crt is its own CA, as in release 0.4.0. */}}
{{- define "holdfast.credentials" -}}
- name: credentials
  projected:
    defaultMode: 0440
    sources:
      - secret: {name: {{ .Values.tls.secretName | default .Release.Name }}, items: [{key: tls.crt, path: ca.crt}]}
      - secret: {name: {{ .Release.Name }}}
      {{- with .Values.tls.secretName }}
      - secret: {name: {{ . }}}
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
resources: {requests: {storage: {{ .size }}}}
{{- with .storageClass }}
storageClassName: {{ . }}
{{- end }}
{{- end }}

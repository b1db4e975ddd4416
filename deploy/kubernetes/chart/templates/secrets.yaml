{{- /* These are hooks, so that no upgrade, rollback or uninstall touches them. */}}
{{- $name := .Release.Name }}
{{- $hook := "{helm.sh/hook: pre-install, helm.sh/hook-delete-policy: hook-failed}" }}
{{- if and .Values.bootstrap (not (lookup "v1" "Secret" .Release.Namespace $name)) }}
apiVersion: v1
kind: Secret
metadata: {name: {{ quote $name }}, annotations: {{ $hook }}}
data:
  {{- range list "secret" "root-token" "key-secret" }}
  {{ . }}: {{ randAlphaNum 48 | b64enc | quote }}
  {{- end }}
{{- if not .Values.tls.secretName }}
  {{- $names := concat (list "localhost" $name (print $name "-client")) .Values.tls.extraNames }}
  {{- range until 9 }}{{ $names = append $names (printf "%s-%d.%s" $name . $name) }}{{ end }}
  {{- range list $name (print "*." $name) (print $name "-client") }}
    {{- $service := printf "%s.%s.svc" . $.Release.Namespace }}
    {{- $names = concat $names (list $service (print $service "." $.Values.tls.clusterDomain)) }}
  {{- end }}
  {{- $own := (lookup "v1" "Secret" .Release.Namespace (print $name "-ca")).data }}
  {{- $ca := genCA (print $name " CA") 3650 }}
  {{- with $own }}{{ $ca = buildCustomCert (get . "tls.crt") (get . "tls.key") }}{{ end }}
  {{- $certificate := genSignedCert $name (append .Values.tls.extraAddresses "127.0.0.1") $names 3650 $ca }}
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
{{- if not $own }}
---
apiVersion: v1
kind: Secret
metadata: {name: {{ $name }}-ca, annotations: {{ $hook }}}
type: kubernetes.io/tls
data: {tls.crt: {{ b64enc $ca.Cert }}, tls.key: {{ b64enc $ca.Key }}}
{{- end }}
{{- end }}
{{- end }}

{{- /* The gateways have a CA of their own, because the nodes accept every certificate of theirs from a peer. */}}
{{- $gateway := print $name "-gateway" }}
{{- if and .Values.bootstrap (eq (include "holdfast.gatewayTls" .) "chart") (not (lookup "v1" "Secret" .Release.Namespace $gateway)) }}
  {{- $service := printf "%s.%s.svc" $gateway .Release.Namespace }}
  {{- $names := list "localhost" $gateway (print $gateway "." .Release.Namespace) $service (print $service "." .Values.tls.clusterDomain) }}
  {{- $ca := genCA (print $gateway " CA") 3650 }}
  {{- $certificate := genSignedCert $gateway (append .Values.tls.extraAddresses "127.0.0.1") (concat $names .Values.tls.extraNames) 3650 $ca }}
---
apiVersion: v1
kind: Secret
metadata: {name: {{ $gateway }}, annotations: {{ $hook }}}
data: {ca.crt: {{ b64enc $ca.Cert }}, tls.crt: {{ b64enc $certificate.Cert }}, tls.key: {{ b64enc $certificate.Key }}}
{{- end }}

{{- if and .Values.bootstrap (not (lookup "v1" "Secret" .Release.Namespace (print $name "-metrics"))) }}
---
apiVersion: v1
kind: Secret
metadata: {name: {{ $name }}-metrics, annotations: {helm.sh/hook: "pre-install,pre-upgrade", helm.sh/hook-delete-policy: hook-failed}}
data: {token: {{ randAlphaNum 48 | b64enc | quote }}}
{{- end }}

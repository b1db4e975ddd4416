{{- /* This file creates nothing. It stops Helm before any change, if the values are dangerous or cannot be applied. */}}
{{- $name := .Release.Name }}

{{- /* Gateways of an older chart serve plain HTTP. Their clients would fail if an upgrade changed that unasked. */}}
{{- if and .Release.IsUpgrade (eq (include "holdfast.gatewayTls" .) "chart") }}
  {{- $gateway := print $name "-gateway" }}
  {{- if and (lookup "apps/v1" "Deployment" .Release.Namespace $gateway) (not (lookup "v1" "Secret" .Release.Namespace $gateway)) }}
    {{- fail (printf (print
      "The gateways now serve HTTPS, because requests contain tokens, but their Secret %s does not exist. Create it as "
      "the manual's page about Kubernetes says, and switch their clients to HTTPS. To keep plain HTTP, add "
      "--allow-insecure to gateway.args instead.") $gateway) }}
  {{- end }}
{{- end }}

{{- /* Kubernetes would reject a new size with "Forbidden", after Helm has changed other objects. */}}
{{- range $section, $set := dict "nodes" $name "archive" (print $name "-admin") }}
  {{- $wanted := (get $.Values $section).size }}
  {{- range dig "spec" "volumeClaimTemplates" list (lookup "apps/v1" "StatefulSet" $.Release.Namespace $set) }}
    {{- $size := .spec.resources.requests.storage }}
    {{- if ne (include "holdfast.bytes" $size) (include "holdfast.bytes" $wanted) }}
      {{- fail (printf (print
        "%s.size is %s, but the StatefulSet %s has volumes of %s, and Kubernetes cannot change that in place. Set "
        "%s.size=%s, or follow \"Grow the volumes\" on the manual's page about Kubernetes.")
        $section (include "holdfast.text" $wanted) $set $size $section $size) }}
    {{- end }}
  {{- end }}
{{- end }}

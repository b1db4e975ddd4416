{{- /* This file creates nothing. It stops Helm before any change, if the values are dangerous or cannot be applied. */}}
{{- $name := .Release.Name }}

{{- /* A Service that is a load balancer already may stay one, so that an upgrade keeps working. NOTES.txt warns of it. */}}
{{- if include "holdfast.publishesPlainHttp" . }}
  {{- $service := lookup "v1" "Service" .Release.Namespace (print $name "-gateway") }}
  {{- if ne (dig "spec" "type" "" $service) "LoadBalancer" }}
    {{- fail (print
      "gateway.serviceType=LoadBalancer would publish the gateways without TLS, so tokens and messages could be read on "
      "the network. Add --tls-cert and --tls-key to gateway.args. If the load balancer is internal or handles TLS "
      "itself, add --allow-insecure instead.") }}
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

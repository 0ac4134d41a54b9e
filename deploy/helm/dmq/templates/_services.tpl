{{/* services.json without the brokers. */}}
{{- define "dmq.sharedServices" -}}
{{- $nodes := list -}}
{{- range include "dmq.ids" (list . "metadata") | splitList " " -}}
  {{- $url := printf "http://%s-metadata-%s.%s:9091" (include "dmq.name" $) . (include "dmq.domain" $) -}}
  {{- $database := "sqlite:/var/lib/dmq/metadata/raft.db" -}}
  {{- if $.Values.postgres.urlSecret -}}
    {{- $database = printf "${POSTGRES_URL_%s}" . -}}
  {{- end -}}
  {{- $nodes = append $nodes (dict "id" (atoi .) "host" "0.0.0.0" "port" 9091 "url" $url "database" $database) -}}
{{- end -}}
{{- $security := dict "mode" "off" -}}
{{- if .Values.security.enabled -}}
  {{- $security = dict "mode" "required" "directory" "/etc/dmq/security" "authorization" "enforce" -}}
  {{- $_ := set $security "superUsers" (prepend .Values.security.superUsers "User:admin" | uniq | join ";") -}}
  {{- with .Values.security.oidc }}{{ $_ := set $security "oidc" . }}{{ end -}}
{{- end -}}
{{- $file := dict "clusterId" (include "dmq.clusterId" .) "security" $security -}}
{{- $_ := set $file "services" (dict "metadata-services" $nodes) -}}
{{- range $section, $timings := .Values.timings -}}
  {{- if $timings }}{{ $_ := set $file $section $timings }}{{ end -}}
{{- end -}}
{{- toJson $file -}}
{{- end }}

{{/* The entry of a broker, with the placeholder `{id}`. The external address is in the pod's environment. */}}
{{- define "dmq.brokerDefaults" -}}
{{- $listeners := list (dict "name" "INTERNAL" "port" 9092) -}}
{{- if .Values.external.enabled -}}
  {{- $external := dict "name" "EXTERNAL" "port" 9094 "protocol" .Values.external.protocol -}}
  {{- if .Values.external.certificateSecret }}{{ $_ := set $external "certificate" "public" }}{{ end -}}
  {{- $listeners = append $listeners $external -}}
{{- end -}}
{{- $entry := dict "host" "0.0.0.0" "port" 8081 "listeners" $listeners "dataDir" "/var/lib/dmq/broker-{id}" -}}
{{- $_ := set $entry "advertisedHost" (printf "%s-broker-{id}.%s" (include "dmq.name" .) (include "dmq.domain" .)) -}}
{{- with .Values.broker.rack }}{{ $_ := set $entry "rack" . }}{{ end -}}
{{- toJson $entry -}}
{{- end }}

{{/*
A new cluster registers the listed brokers before they start, so its first topics get all replicas.
The defaults are for a new pod whose node still has the previous version of the file.
*/}}
{{- define "dmq.services" -}}
{{- $file := include "dmq.sharedServices" . | fromJson -}}
{{- $defaults := include "dmq.brokerDefaults" . -}}
{{- $brokers := list -}}
{{- range include "dmq.ids" (list . "broker") | splitList " " -}}
  {{- $entry := set (replace "{id}" . $defaults | fromJson) "id" (atoi .) -}}
  {{- with get $.Values.broker.racks . }}{{ $_ := set $entry "rack" . }}{{ end -}}
  {{- $brokers = append $brokers $entry -}}
{{- end -}}
{{- $_ := set $file.services "storage-services" $brokers -}}
{{- $_ := set $file.services "storage-defaults" (fromJson $defaults) -}}
{{- toPrettyJson $file -}}
{{- end }}

{{/* The values that an upgrade must not change, as JSON. */}}
{{- define "dmq.fixedValues" -}}
{{- dict
  "clusterId" (include "dmq.clusterId" .)
  "metadata.replicas" (int .Values.metadata.replicas | toString)
  "metadata.database" (empty .Values.postgres.urlSecret | ternary "SQLite" "Postgres")
  "security.enabled" (toString .Values.security.enabled)
  | toJson -}}
{{- end }}

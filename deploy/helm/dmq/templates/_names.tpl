{{/* The prefix of all resource names. */}}
{{- define "dmq.name" -}}
{{- $release := .Release.Name -}}
{{- .Values.fullnameOverride | default (contains "dmq" $release | ternary $release (print $release "-dmq")) -}}
{{- end }}

{{- define "dmq.clusterId" -}}
{{- .Values.clusterId | default (include "dmq.name" .) -}}
{{- end }}

{{/* The DNS domain of the Services. */}}
{{- define "dmq.domain" -}}
{{- .Release.Namespace }}.svc
{{- end }}

{{/* Takes the root and `broker` or `metadata`. Returns the ids, separated by spaces. */}}
{{- define "dmq.ids" -}}
{{- $role := index . 1 -}}
{{- $first := eq $role "broker" | ternary 101 1 -}}
{{- seq $first (add $first (get (first .).Values $role).replicas -1 | int) -}}
{{- end }}

{{/* Takes the root and a component. Without a component, it selects all pods of the release. */}}
{{- define "dmq.selector" -}}
app.kubernetes.io/name: dmq
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
{{- range rest . }}
app.kubernetes.io/component: {{ . }}
{{- end }}
{{- end }}

{{/* Takes the root and a name without the prefix. Returns the name, the namespace and the labels. */}}
{{- define "dmq.metadata" -}}
{{- $root := first . -}}
name: {{ prepend (rest .) (include "dmq.name" $root) | join "-" }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "dmq.selector" (list $root) | nindent 2 }}
{{- end }}

{{/*
The names of all Services inside Kubernetes, separated by commas. The wildcards keep certificates
and pods independent of the number of brokers.
*/}}
{{- define "dmq.internalHosts" -}}
{{- $name := include "dmq.name" . -}}
{{- $domain := include "dmq.domain" . -}}
*.{{ $domain }},*.{{ $domain }}.{{ .Values.clusterDomain }},{{ $name }},{{ $name }}.{{ .Release.Namespace }},schema-registry
{{- end }}

{{/* Takes the root and the id of a broker, or `bootstrap`. */}}
{{- define "dmq.externalHost" -}}
{{- replace "{id}" (last .) (first .).Values.external.host -}}
{{- end }}

{{/* Takes the root and `broker` or `metadata`. Returns the hosts of its certificate, separated by commas. */}}
{{- define "dmq.certificateHosts" -}}
{{- $root := first . -}}
{{- $hosts := include "dmq.internalHosts" $root | splitList "," -}}
{{- $external := $root.Values.external -}}
{{- if and (eq (last .) "broker") $external.enabled (not $external.certificateSecret) -}}
  {{- range include "dmq.ids" . | printf "bootstrap %s" | splitList " " -}}
    {{- $hosts = append $hosts (include "dmq.externalHost" (list $root .)) -}}
  {{- end -}}
{{- end -}}
{{- uniq $hosts | join "," -}}
{{- end }}

{{/* The users that get a certificate, separated by spaces. The first is the administrator. */}}
{{- define "dmq.certificateUsers" -}}
admin{{ if .Values.metrics.podMonitor }} prometheus{{ end }}
{{- end }}

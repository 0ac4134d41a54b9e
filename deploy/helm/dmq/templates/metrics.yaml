{{- $name := include "dmq.name" . }}
{{- $metrics := .Values.metrics }}
{{- if $metrics.podMonitor }}
{{- range $role, $job := dict "broker" "broker" "metadata" "metadata-node" }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "dmq.metadata" (list $ $role) | nindent 2 }}
    {{- with $metrics.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "dmq.selector" (list $ $role) | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      interval: {{ $metrics.interval }}
      # The dashboards and rules expect this job. The address of a pod changes with each restart.
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $job }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
      {{- if $.Values.security.enabled }}
      scheme: https
      tlsConfig:
        serverName: {{ $name }}-{{ $role }}.{{ include "dmq.domain" $ }}
        ca: {secret: {name: {{ $name }}-prometheus-tls, key: ca.crt}}
        cert: {secret: {name: {{ $name }}-prometheus-tls, key: tls.crt}}
        keySecret: {name: {{ $name }}-prometheus-tls, key: tls.key}
      {{- end }}
{{- end }}
{{- end }}
{{- if $metrics.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "dmq.metadata" (list .) | nindent 2 }}
    {{- with $metrics.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- .Files.Get "files/alerts.yml" | required "files/alerts.yml is missing; it is a symbolic link" | trim | nindent 2 }}
{{- end }}
{{- if $metrics.dashboards }}
{{- range $path, $_ := .Files.Glob "files/dashboards/*.json" }}
{{- $dashboard := base $path | trimSuffix ".json" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "dmq.metadata" (list $ "dashboard" $dashboard) | nindent 2 }}
    {{- with $metrics.dashboardLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
data:
  dmq-{{ $dashboard }}.json: {{ $.Files.Get $path | quote }}
{{- end }}
{{- end }}

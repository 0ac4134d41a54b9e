{{- define "dmq.setupScript" -}}
until dmq health {{ include "dmq.name" . }}.{{ include "dmq.domain" . }}:8081; do sleep 2; done
{{- if .Values.clusterFile.content }}
dmq cluster apply /etc/dmq/config/cluster.yaml --timeout 1m{{ if .Values.clusterFile.prune }} --prune --execute{{ end }}
{{- end }}
{{- if and .Values.security.enabled .Values.metrics.podMonitor }}
dmq allow prometheus monitor --timeout 1m
{{- end }}
{{- end }}

{{- if or .Values.clusterFile.content (and .Values.security.enabled .Values.metrics.podMonitor) }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "dmq.metadata" (list . "setup") | nindent 2 }}
  annotations:
    {{- include "dmq.hook" "post-install,post-upgrade" | nindent 4 }}
spec:
  # A rollout can interrupt a change. The commands are safe to repeat.
  backoffLimit: 2
  activeDeadlineSeconds: 900
  template:
    {{- include "dmq.adminPod" (dict "root" . "component" "setup" "script" (include "dmq.setupScript" .)) | nindent 4 }}
{{- end }}

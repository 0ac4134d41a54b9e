{{- define "dmq.adminScript" -}}
trap 'exit 0' TERM
while true; do sleep 3600 & wait; done
{{- end }}

{{- if .Values.admin.enabled }}
# For `kubectl exec`. The servers do not have the key of the administrator.
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "dmq.metadata" (list . "admin") | nindent 2 }}
spec:
  replicas: 1
  selector:
    matchLabels:
      {{- include "dmq.selector" (list . "admin") | nindent 6 }}
  template:
    {{- $pod := dict "root" . "component" "admin" "script" (include "dmq.adminScript" .) "restartPolicy" "Always" }}
    {{- include "dmq.adminPod" $pod | nindent 4 }}
{{- end }}

{{- $pod := include "dmq.adminPod" (dict "root" . "component" "test" "script" "dmq cluster status") | fromYaml -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "dmq.name" . }}-test
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- toYaml $pod.metadata.labels | nindent 4 }}
  annotations:
    {{- merge (include "dmq.hook" "test" | fromYaml) .Values.tools.podAnnotations | toYaml | nindent 4 }}
spec:
  {{- toYaml $pod.spec | nindent 2 }}

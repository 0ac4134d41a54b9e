{{- include "dmq.validate" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "dmq.metadata" (list .) | nindent 2 }}
data:
  services.json: |
    {{- include "dmq.services" . | nindent 4 }}
  {{- with .Values.clusterFile.content }}
  cluster.yaml: {{ kindIs "string" . | ternary . (toYaml .) | quote }}
  {{- end }}
  {{- /* The check of the next upgrade reads these keys. */}}
  broker.ids: {{ include "dmq.ids" (list . "broker") | quote }}
  {{- include "dmq.fixedValues" . | fromJson | toYaml | nindent 2 }}

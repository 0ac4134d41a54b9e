{{- range $role := list "metadata" "broker" }}
---
{{ include "dmq.statefulSet" (list $ $role) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "dmq.metadata" (list $ $role) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "dmq.selector" (list $ $role) | nindent 6 }}
{{- end }}

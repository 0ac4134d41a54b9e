{{- if .Values.networkPolicy.enabled }}
# All pods of the release refuse the connections that these rules do not allow.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "dmq.metadata" (list .) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "dmq.selector" (list .) | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 8081}, {port: 9091}, {port: 9092}]
      from:
        - podSelector:
            matchLabels:
              {{- include "dmq.selector" (list .) | nindent 14 }}
        {{- with .Values.networkPolicy.clients }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- if and .Values.metrics.podMonitor .Values.networkPolicy.monitoring }}
    - ports: [{port: 8081}, {port: 9091}]
      from:
        {{- toYaml .Values.networkPolicy.monitoring | nindent 8 }}
    {{- end }}
    {{- if .Values.external.enabled }}
    - ports: [{port: 9094}]
    {{- end }}
{{- end }}

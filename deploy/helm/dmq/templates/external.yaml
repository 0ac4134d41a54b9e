{{- $external := .Values.external }}
{{- if $external.enabled }}
{{- range $id := include "dmq.ids" (list . "broker") | printf "bootstrap %s" | splitList " " }}
{{- $isBootstrap := eq $id "bootstrap" }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "dmq.metadata" (list $ ($isBootstrap | ternary "external" (printf "broker-%s-external" $id))) | nindent 2 }}
  {{- with $external.annotations }}
  annotations:
    {{- range $key, $value := . }}
    {{ quote $key }}: {{ replace "{id}" $id $value | quote }}
    {{- end }}
  {{- end }}
spec:
  type: {{ $external.type }}
  {{- if $isBootstrap }}
  selector:
    {{- include "dmq.selector" (list $ "broker") | nindent 4 }}
  {{- else }}
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: {{ include "dmq.name" $ }}-broker-{{ $id }}}
  {{- end }}
  {{- with $external.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  ports:
    - name: kafka
      port: {{ int $external.port }}
      targetPort: external
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ add $external.nodePortBase ($isBootstrap | ternary 100 $id) }}
      {{- end }}
{{- end }}
{{- end }}

{{- $name := include "dmq.name" . }}
{{- $ports := dict
  "metadata" "[{name: http, port: 9091}]"
  "broker" "[{name: kafka, port: 9092}, {name: http, port: 8081}]" -}}
# For the first connection of clients. It contains only brokers that are ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "dmq.metadata" (list .) | nindent 2 }}
spec:
  selector:
    {{- include "dmq.selector" (list . "broker") | nindent 4 }}
  ports: {{ $ports.broker }}
{{- range $role := list "metadata" "broker" }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "dmq.metadata" (list $ $role) | nindent 2 }}
spec:
  clusterIP: None
  selector:
    {{- include "dmq.selector" (list $ $role) | nindent 4 }}
  ports: {{ get $ports $role }}
{{- range include "dmq.ids" (list $ $role) | splitList " " }}
---
# This address outlives the pod, so DNS caches never return an old one.
apiVersion: v1
kind: Service
metadata:
  {{- include "dmq.metadata" (list $ $role .) | nindent 2 }}
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $role }}-{{ . }}}
  ports: {{ get $ports $role }}
{{- end }}
{{- end }}

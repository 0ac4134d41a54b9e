{{- if .Values.console.enabled }}
{{- $tools := .Values.tools }}
{{- $checksum := dict "checksum/services" (include "dmq.sharedServices" . | sha256sum) }}
{{- $pod := dict "podLabels" $tools.podLabels "podAnnotations" (merge $checksum $tools.podAnnotations) }}
# The console does not encrypt connections, so it listens only for `kubectl port-forward`.
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "dmq.metadata" (list . "console") | nindent 2 }}
spec:
  replicas: 1
  selector:
    matchLabels:
      {{- include "dmq.selector" (list . "console") | nindent 6 }}
  template:
    metadata:
      {{- include "dmq.podMetadata" (list . "console" $pod) | nindent 6 }}
    spec:
      {{- include "dmq.pod" (list . $tools) | nindent 6 }}
      automountServiceAccountToken: false
      containers:
        - {{ include "dmq.container" (list . $tools) | indent 10 | trim }}
          command: [dmq, console, --host=127.0.0.1{{ if .Values.console.readOnly }}, --read-only{{ end }}]
          env:
            {{- include "dmq.env" . | nindent 12 }}
          volumeMounts:
            {{- include "dmq.mounts" . | nindent 12 }}
      volumes:
        {{- include "dmq.volumes" (dict "root" .) | nindent 8 }}
{{- end }}

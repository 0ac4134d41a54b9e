{{/* Takes the root, a component and its values. Returns the labels and annotations of its pods. */}}
{{- define "dmq.podMetadata" -}}
{{- $values := last . -}}
labels:
  {{- include "dmq.selector" (initial .) | nindent 2 }}
  {{- with $values.podLabels }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with $values.podAnnotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* Takes the root and the values of a component. Returns the fields that all pods have. */}}
{{- define "dmq.pod" -}}
{{- $root := first . -}}
{{- /* The variables of a Service named dmq, such as DMQ_PORT, would configure the processes. */ -}}
enableServiceLinks: false
securityContext:
  {{- $fixed := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
  {{- /* By default, each start would change the permissions of all files in the volume. */}}
  {{- $_ := set $fixed "fsGroupChangePolicy" "OnRootMismatch" }}
  {{- merge $fixed ($root.Values.podSecurityContext | default dict) | toYaml | nindent 2 }}
{{- with $root.Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $field, $value := pick (last .) "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ dict $field $value | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{/* Takes the root and the values of a component. Returns the fields that all containers have. */}}
{{- define "dmq.container" -}}
{{- $root := first . -}}
{{- $image := $root.Values.image -}}
name: dmq
image: {{ printf "%s:%s" $image.repository ($image.tag | default $root.Chart.AppVersion) | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
terminationMessagePolicy: FallbackToLogsOnError
resources:
  {{- toYaml (last .).resources | nindent 2 }}
{{- end }}

{{- define "dmq.env" -}}
- {name: DMQ_SERVICES, value: /etc/dmq/config/services.json}
- {name: DMQ_LOG, value: {{ quote .Values.log.level }}}
- {name: DMQ_LOG_FORMAT, value: {{ .Values.log.format }}}
{{- end }}

{{/* Files that are mounted with `subPath` would never be renewed. */}}
{{- define "dmq.mounts" -}}
- {name: config, mountPath: /etc/dmq/config, readOnly: true}
{{- if .Values.security.enabled }}
- {name: security, mountPath: /etc/dmq/security, readOnly: true}
{{- end }}
{{- end }}

{{/*
The volumes of `dmq.mounts`. Takes a dict with `root`, and with the `identity` whose certificate the
pod gets. A pod without one gets only the CA. With `optional`, the pod starts even if they are missing.
*/}}
{{- define "dmq.volumes" -}}
{{- $values := .root.Values -}}
{{- $name := include "dmq.name" .root -}}
{{- $secret := printf "name: %s-%s-tls" $name (.identity | default "broker") -}}
{{- $optional := .optional | default false | ternary ", optional: true" "" -}}
- name: config
  configMap: {name: {{ $name }}{{ $optional }}}
{{- if $values.security.enabled }}
- name: security
  projected:
    # 0440
    defaultMode: 288
    sources:
      {{- if not .identity }}
      - secret: { {{- $secret }}, items: [{key: ca.crt, path: ca.crt}]}
      {{- else }}
      - secret: { {{- $secret }}{{ $optional }}}
      {{- if eq $values.tls.source "cert-manager" }}
      - secret: { {{- $secret }}{{ $optional }}, items: [{key: ca.crt, path: users-ca.crt}]}
      {{- end }}
      {{- end }}
      {{- if and (eq (toString .identity) "broker") $values.external.enabled $values.external.certificateSecret }}
      - secret:
          name: {{ quote $values.external.certificateSecret }}
          items: [{key: tls.crt, path: public.crt}, {key: tls.key, path: public.key}]
      {{- end }}
{{- end }}
{{- end }}

{{/*
The template of a pod that runs a shell script as User:admin. Takes a dict with `root`, `component` and
`script`, and optionally `restartPolicy` and the `optional` of `dmq.volumes`.
*/}}
{{- define "dmq.adminPod" -}}
{{- $tools := .root.Values.tools -}}
metadata:
  {{- include "dmq.podMetadata" (list .root .component $tools) | nindent 2 }}
spec:
  {{- include "dmq.pod" (list .root $tools) | nindent 2 }}
  automountServiceAccountToken: false
  restartPolicy: {{ .restartPolicy | default "Never" }}
  containers:
    - {{ include "dmq.container" (list .root $tools) | indent 6 | trim }}
      command:
        - sh
        - -ec
        - |
          {{- trim .script | nindent 10 }}
      workingDir: /tmp
      env:
        {{- include "dmq.env" .root | nindent 8 }}
        - {name: HOME, value: /tmp}
      volumeMounts:
        {{- include "dmq.mounts" .root | nindent 8 }}
        - {name: tmp, mountPath: /tmp}
  volumes:
    {{- include "dmq.volumes" (dict "root" .root "identity" "admin" "optional" .optional) | nindent 4 }}
    - name: tmp
      emptyDir: {sizeLimit: 1Gi}
{{- end }}

{{/* Takes the events of a hook. A failed Job stays, so that its log can be read. */}}
{{- define "dmq.hook" -}}
helm.sh/hook: {{ . }}
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
helm.sh/hook-output-log-policy: hook-failed
{{- end }}

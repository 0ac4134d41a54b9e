{{- define "dmq.certificateJob" -}}
{{- $root := first . -}}
{{- $name := include "dmq.name" $root -}}
backoffLimit: 3
activeDeadlineSeconds: 600
# A Job cannot be changed, so the next `kubectl apply` needs its name.
ttlSecondsAfterFinished: 600
template:
  metadata:
    {{- include "dmq.podMetadata" (list $root "certificates" $root.Values.tools) | nindent 4 }}
  spec:
    {{- include "dmq.pod" (list $root $root.Values.tools) | nindent 4 }}
    serviceAccountName: {{ $name }}-{{ last . }}
    restartPolicy: Never
    containers:
      - {{ include "dmq.container" (list $root $root.Values.tools) | indent 8 | trim }}
        command:
          - dmq
          - cert
          - kubernetes
          - --prefix={{ $name }}
          - --cluster-id={{ include "dmq.clusterId" $root }}
          {{- range $role := list "broker" "metadata" }}
          {{- range include "dmq.certificateHosts" (list $root $role) | splitList "," }}
          - --{{ $role }}-host={{ . }}
          {{- end }}
          {{- end }}
          {{- range include "dmq.certificateUsers" $root | splitList " " | rest }}
          - --client={{ . }}
          {{- end }}
{{- end }}

{{- if and .Values.security.enabled (eq .Values.tls.source "job") }}
{{- $name := include "dmq.name" . }}
{{- /* A rollback can return to external hosts that the current certificate lacks. */}}
{{- $events := "pre-install,pre-upgrade,pre-rollback" }}
{{- /* Hooks run before the resources of the release exist, so the Job has an account of its own. */}}
{{- range $account := list "issue" "certificates" }}
{{- $metadata := include "dmq.metadata" (list $ $account) }}
{{- if eq $account "issue" }}
  {{- $hook := dict "helm.sh/hook" $events "helm.sh/hook-weight" "-1" }}
  {{- $_ := set $hook "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
  {{- $metadata = printf "%s\n%s" $metadata (dict "annotations" $hook | toYaml) }}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- $metadata | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- $metadata | nindent 2 }}
rules:
  # Kubernetes cannot limit `create` to names.
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, update]
    resourceNames:
      - {{ $name }}-ca
      {{- range include "dmq.certificateUsers" $ | printf "broker metadata %s" | splitList " " }}
      - {{ $name }}-{{ . }}-tls
      {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-{{ $account }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-{{ $account }}, namespace: {{ quote $.Release.Namespace }}}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "dmq.metadata" (list . "issue") | nindent 2 }}
  annotations:
    {{- include "dmq.hook" $events | nindent 4 }}
spec:
  {{- include "dmq.certificateJob" (list . "issue") | nindent 2 }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "dmq.metadata" (list . "certificates") | nindent 2 }}
spec:
  schedule: {{ quote .Values.tls.renewalSchedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      {{- include "dmq.certificateJob" (list . "certificates") | nindent 6 }}
{{- end }}

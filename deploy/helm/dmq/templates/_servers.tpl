{{/* Takes the root and `broker` or `metadata`. Returns the StatefulSet. */}}
{{- define "dmq.statefulSet" -}}
{{- $root := first . -}}
{{- $role := last . -}}
{{- $values := get $root.Values $role -}}
{{- $isBroker := eq $role "broker" -}}
{{- $postgres := $isBroker | ternary dict $root.Values.postgres -}}
{{- /* Processes read services.json only at their start. The list of brokers needs no restart. */ -}}
{{- $settings := include "dmq.sharedServices" $root -}}
{{- if $isBroker -}}
  {{- $settings = print $settings (include "dmq.brokerDefaults" $root) (toJson $values.racks) -}}
{{- end -}}
{{- $annotations := merge (dict "checksum/services" (sha256sum $settings)) $values.podAnnotations -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "dmq.metadata" . | nindent 2 }}
spec:
  serviceName: {{ include "dmq.name" $root }}-{{ $role }}
  replicas: {{ int $values.replicas }}
  ordinals: {start: {{ $isBroker | ternary 101 1 }}}
  # A pod may need the others to become ready. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "dmq.selector" . | nindent 6 }}
  template:
    metadata:
      {{- include "dmq.podMetadata" (append . (dict "podLabels" $values.podLabels "podAnnotations" $annotations)) | nindent 6 }}
    spec:
      {{- include "dmq.pod" (list $root $values) | nindent 6 }}
      {{- include "dmq.placement" . | nindent 6 }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: {{ $values.terminationGracePeriodSeconds | default 40 | int }}
      containers:
        - {{ include "dmq.container" (list $root $values) | indent 10 | trim }}
          command:
            - dmq
            - {{ $isBroker | ternary "broker" "metadata-node" }}
            - --id=$(POD_INDEX)
            {{- range $setting, $value := $values.settings }}
            - {{ printf "--set=%s=%s" $setting (kindIs "string" $value | ternary $value (toJson $value)) | quote }}
            {{- end }}
          env:
            - name: POD_INDEX
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            {{- include "dmq.env" $root | nindent 12 }}
            - {name: DMQ_ALLOWED_HOSTS, value: {{ include "dmq.internalHosts" $root | prepend $root.Values.allowedHosts | join "," | quote }}}
            {{- with include (printf "dmq.%sEnv" $role) $root | trim }}
            {{- nindent 12 . }}
            {{- end }}
            {{- with $values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: http, containerPort: {{ $isBroker | ternary 8081 9091 }}}
            {{- if $isBroker }}
            - {name: kafka, containerPort: 9092}
            {{- if $root.Values.external.enabled }}
            - {name: external, containerPort: 9094}
            {{- end }}
            {{- end }}
          {{- include "dmq.probes" (list $root $values) | nindent 10 }}
          volumeMounts:
            {{- include "dmq.mounts" $root | nindent 12 }}
            {{- if not $postgres.urlSecret }}
            - {name: data, mountPath: /var/lib/dmq}
            {{- else if $postgres.caSecret }}
            - {name: postgres, mountPath: /etc/dmq/postgres, readOnly: true}
            {{- end }}
      volumes:
        {{- include "dmq.volumes" (dict "root" $root "identity" $role) | nindent 8 }}
        {{- if and $postgres.urlSecret $postgres.caSecret }}
        - name: postgres
          secret: {secretName: {{ quote $postgres.caSecret }}, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
  {{- if not $postgres.urlSecret }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ quote $values.storage.size }}}}
        {{- with $values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
  {{- end }}
{{- end }}

{{- define "dmq.brokerEnv" -}}
- name: DMQ_RACK
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
- {name: DMQ_SHUTDOWN_WAIT_MS, value: "{{ sub .Values.broker.terminationGracePeriodSeconds 30 }}000"}
{{- if .Values.external.enabled }}
{{- $port := int .Values.external.port | toString }}
{{- if eq .Values.external.type "NodePort" }}
  {{- /* Kubernetes cannot add numbers, but the id has three digits. */}}
  {{- $port = printf "%d$(POD_INDEX)" (div .Values.external.nodePortBase 1000) }}
{{- end }}
- name: DMQ_ADVERTISED_LISTENERS
  value: "EXTERNAL://{{ include "dmq.externalHost" (list . "$(POD_INDEX)") }}:{{ $port }}"
{{- end }}
{{- end }}

{{- define "dmq.metadataEnv" -}}
{{- with $secret := .Values.postgres.urlSecret }}
{{- range include "dmq.ids" (list $ "metadata") | splitList " " }}
- name: POSTGRES_URL_{{ . }}
  valueFrom: {secretKeyRef: {name: {{ quote $secret }}, key: url-{{ . }}}}
{{- end }}
{{- end }}
{{- end }}

{{/* Takes the root and the values of a role. */}}
{{- define "dmq.probes" -}}
{{- $scheme := (first .).Values.security.enabled | ternary "HTTPS" "HTTP" -}}
# Recovery after a power failure can be slow, so a start may take an hour.
startupProbe:
  httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 1800
livenessProbe:
  httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}
  {{- /* Disruption budgets would ignore minReadySeconds. */}}
  {{- with (last .).readyDelaySeconds }}
  initialDelaySeconds: {{ int . }}
  {{- end }}
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 3
{{- end }}

{{/* Takes the root and `broker` or `metadata`. */}}
{{- define "dmq.placement" -}}
{{- $selector := dict "matchLabels" (include "dmq.selector" . | fromYaml) -}}
{{- $otherNode := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector -}}
affinity:
  podAntiAffinity:
    {{- if eq (first .).Values.antiAffinity "required" }}
    requiredDuringSchedulingIgnoredDuringExecution:
      {{- list $otherNode | toYaml | nindent 6 }}
    {{- else }}
    preferredDuringSchedulingIgnoredDuringExecution:
      {{- list (dict "weight" 100 "podAffinityTerm" $otherNode) | toYaml | nindent 6 }}
    {{- end }}
topologySpreadConstraints:
  - topologyKey: topology.kubernetes.io/zone
    maxSkew: 1
    # DoNotSchedule would exclude all nodes without a zone.
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      {{- toYaml $selector | nindent 6 }}
{{- end }}

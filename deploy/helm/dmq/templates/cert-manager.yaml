{{- if and .Values.security.enabled (eq .Values.tls.source "cert-manager") }}
{{- $name := include "dmq.name" . }}
{{- if not .Values.tls.issuerRef }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "dmq.metadata" (list . "self-signed") | nindent 2 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "dmq.metadata" (list . "ca") | nindent 2 }}
spec:
  secretName: {{ $name }}-ca
  issuerRef: {kind: Issuer, name: {{ $name }}-self-signed}
  isCA: true
  commonName: {{ $name }} CA
  duration: 87600h
  # A new key would invalidate all certificates.
  privateKey: {algorithm: ECDSA, encoding: PKCS8, rotationPolicy: Never}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "dmq.metadata" (list . "ca") | nindent 2 }}
spec:
  ca: {secretName: {{ $name }}-ca}
{{- end }}
{{- range $identity := include "dmq.certificateUsers" . | printf "broker metadata %s" | splitList " " }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "dmq.metadata" (list $ $identity) | nindent 2 }}
spec:
  secretName: {{ $name }}-{{ $identity }}-tls
  issuerRef: {{ $.Values.tls.issuerRef | default (dict "kind" "Issuer" "name" (print $name "-ca")) | toJson }}
  # Nodes warn about certificates that expire within 30 days.
  duration: 8760h
  renewBefore: 1440h
  privateKey: {algorithm: ECDSA, encoding: PKCS8, rotationPolicy: Always}
  {{- if has $identity (list "broker" "metadata") }}
  {{- $hosts := dict "dnsNames" list "ipAddresses" list }}
  {{- range include "dmq.certificateHosts" (list $ $identity) | splitList "," }}
    {{- $kind := regexMatch "^[0-9.]+$" . | ternary "ipAddresses" "dnsNames" }}
    {{- $_ := set $hosts $kind (append (get $hosts $kind) .) }}
  {{- end }}
  commonName: {{ $name }}-{{ $identity }}
  usages: [digital signature, server auth, client auth]
  uris: ["dmq://{{ include "dmq.clusterId" $ }}/{{ $identity }}/*"]
  {{- toYaml $hosts | nindent 2 }}
  {{- else }}
  commonName: {{ $identity }}
  usages: [digital signature, client auth]
  {{- end }}
{{- end }}
{{- end }}

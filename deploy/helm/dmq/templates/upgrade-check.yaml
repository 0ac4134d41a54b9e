{{/*
The hook runs before the upgrade, so the ConfigMap still describes the installed release. Argo CD also
runs it before the first installation. It needs the cluster only if brokers are removed, so an
upgrade can repair a cluster that is down.
*/}}
{{- define "dmq.upgradeCheckScript" -}}
cd /etc/dmq/config
[ -e broker.ids ] || exit 0

require_unchanged() {
    installed=$(cat "$1")
    [ "$installed" != "$2" ] || return 0
    echo "Refused: $1 cannot change from $installed to $2. $3"
    exit 1
}
{{- $fixed := include "dmq.fixedValues" . | fromJson }}
{{- range $key, $reason := dict
  "clusterId" "The volumes belong to the installed cluster."
  "metadata.replicas" "The number of pods does not change the voters, so the quorum could lose its majority."
  "metadata.database" "All metadata nodes would start with empty databases."
  "security.enabled" "Restarted pods could not connect to the others." }}
require_unchanged {{ $key }} {{ get $fixed $key | squote }} {{ squote $reason }}
{{- end }}

departing=
for id in $(cat broker.ids); do
    [ "$id" -le {{ add 100 .Values.broker.replicas }} ] || departing="$departing $id"
done
[ -n "$departing" ] || exit 0
dmq broker check-empty $departing && exit 0
echo "Refused: the upgrade removes the brokers$departing, which may still have replicas. Drain them first:"
echo "kubectl --namespace {{ .Release.Namespace }} exec deployment/{{ include "dmq.name" . }}-admin -- dmq broker drain$departing"
exit 1
{{- end }}

{{- if .Values.upgradeCheck.enabled }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "dmq.metadata" (list . "upgrade-check") | nindent 2 }}
  annotations:
    {{- include "dmq.hook" "pre-upgrade,pre-rollback" | nindent 4 }}
    # A refused upgrade must not change the certificates.
    helm.sh/hook-weight: "-2"
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  template:
    {{- $pod := dict "root" . "component" "upgrade-check" "script" (include "dmq.upgradeCheckScript" .) "optional" true }}
    {{- include "dmq.adminPod" $pod | nindent 4 }}
{{- end }}

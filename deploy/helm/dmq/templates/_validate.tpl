{{/* Takes a quantity such as 2Gi. Returns its bytes. */}}
{{- define "dmq.bytes" -}}
{{- $text := kindIs "string" . | ternary . (int64 . | toString) -}}
{{- $unit := regexFind "[A-Za-z]*$" $text -}}
{{- $factors := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- mulf (trimSuffix $unit $text) (get $factors $unit | default 0) | int64 -}}
{{- end }}

{{/* Refuses unsafe values. The schema checks only types and ranges, because it cannot give reasons. */}}
{{- define "dmq.validate" -}}
{{- $values := .Values -}}
{{- $errors := list -}}

{{- $name := include "dmq.name" . -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,36}[a-z0-9])?$" $name) -}}
  {{- $errors = append $errors (printf "The names of Services and Jobs cannot begin with `%s`. Set `fullnameOverride` to at most 38 of a-z, 0-9 and -, beginning with a letter and not ending with -." $name) -}}
{{- end -}}

{{- $nodes := int $values.metadata.replicas -}}
{{- if eq (mod $nodes 2) 0 -}}
  {{- $errors = append $errors (printf "`metadata.replicas` is %d, which tolerates no more failures than %d. Use an odd number." $nodes (sub $nodes 1)) -}}
{{- end -}}

{{- $memory := dig "limits" "memory" "512Mi" ($values.broker.resources | default dict) -}}
{{- if lt (include "dmq.bytes" $memory | int64) 536870912 -}}
  {{- $errors = append $errors (printf "`broker.resources.limits.memory` is %v; the minimum is 512Mi, because the memory pools of a broker need it." $memory) -}}
{{- end -}}

{{- $grace := int $values.broker.terminationGracePeriodSeconds -}}
{{- if lt $grace 60 -}}
  {{- $errors = append $errors (printf "`broker.terminationGracePeriodSeconds` is %d; the minimum is 60, because a broker must wait for its turn and then needs up to 30 s to stop." $grace) -}}
{{- end -}}

{{- if eq (dig "runAsUser" 1 ($values.podSecurityContext | default dict) | int) 0 -}}
  {{- $errors = append $errors "`podSecurityContext.runAsUser` is 0, but no process needs root. Use any other id." -}}
{{- end -}}

{{- $valueOf := dict "DMQ_LOG" "log.level" "DMQ_LOG_FORMAT" "log.format" "DMQ_ALLOWED_HOSTS" "allowedHosts" -}}
{{- range $role := list "broker" "metadata" -}}
  {{- range (get $values $role).env -}}
    {{- if regexMatch "^(POD_INDEX|DMQ_(SERVICES|DATA_DIR|DATABASE|HOST|PORT|KAFKA_PORT|LISTENERS|ADVERTISED_.*|RACK|SHUTDOWN_WAIT_MS))$" .name -}}
      {{- $errors = append $errors (printf "`%s.env` contains %s, but the Services, volumes and probes depend on the chart's value. Remove it." $role .name) -}}
    {{- else if hasKey $valueOf .name -}}
      {{- $errors = append $errors (printf "`%s.env` contains %s, which the chart also sets. Use `%s`." $role .name (get $valueOf .name)) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{- $notAtStart := list
  "auto.balance.enable" "broker.demotion" "clock.jump.pause.ms" "cordoned.log.dirs" "min.insync.replicas"
  "errors.deadletterqueue.auto.create.topics.enable" "errors.deadletterqueue.topic.name.prefix"
  "log.cleanup.paused" "log.deletion.retention.ms" "log.flush.policy" "log.remote.storage.enable"
  "unclean.leader.election.enable" -}}
{{- range keys ($values.broker.settings | default dict) | sortAlpha -}}
  {{- if or (has . $notAtStart) (regexMatch `^group\.(consumer|share|streams)\.(min|max)\..*\.(ms|limit|locks|replicas)$` .) -}}
    {{- $errors = append $errors (printf "`broker.settings` contains %s, which a broker refuses at its start. Set it in `clusterFile.content`, or with `dmq cluster config`." .) -}}
  {{- end -}}
{{- end -}}

{{- if and $values.security.oidc (not $values.security.enabled) -}}
  {{- $errors = append $errors "`security.oidc` has no effect while `security.enabled` is false. Enable security." -}}
{{- end -}}

{{- if and $values.tls.issuerRef (ne $values.tls.source "cert-manager") -}}
  {{- $errors = append $errors (printf "`tls.issuerRef` has no effect with the source `%s`. Set `tls.source` to cert-manager." $values.tls.source) -}}
{{- end -}}

{{- if and $values.postgres.caSecret (not $values.postgres.urlSecret) -}}
  {{- $errors = append $errors "`postgres.caSecret` has no effect without `postgres.urlSecret`, so the cluster would use SQLite. Set both." -}}
{{- end -}}

{{- if and $values.clusterFile.prune (not $values.clusterFile.content) -}}
  {{- $errors = append $errors "`clusterFile.prune` needs a file. Set `clusterFile.content`." -}}
{{- end -}}

{{- if $values.external.enabled -}}
  {{- if not $values.security.enabled -}}
    {{- $errors = append $errors "`external.enabled` requires `security.enabled`. Otherwise, everyone who reaches the port can read and delete all data." -}}
  {{- end -}}
  {{- if not $values.external.host -}}
    {{- $errors = append $errors "`external.host` is empty. Set the name or address that clients use, because brokers advertise it and their certificate must contain it." -}}
  {{- else if and (eq $values.external.type "LoadBalancer") (not (contains "{id}" $values.external.host)) -}}
    {{- $errors = append $errors (printf "`external.host` is %s, but each broker has its own load balancer. Use a name with {id}, such as kafka-{id}.example.com." $values.external.host) -}}
  {{- end -}}
  {{- if and (eq $values.external.type "NodePort") $values.external.sourceRanges -}}
    {{- $errors = append $errors "`external.sourceRanges` does not protect a NodePort. Use the type LoadBalancer, or the firewall of the nodes." -}}
  {{- end -}}
{{- end -}}

{{- with $errors -}}
  {{- fail (printf "invalid values:\n- %s" (join "\n- " .)) -}}
{{- end -}}
{{- end }}

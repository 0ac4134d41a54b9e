# Alert rules for Prometheus. Most come from the list of problems that `dmq cluster status` shows.
# `next` is the command that shows the details.
groups:
  - name: distributedmq
    rules:
      # A node that is cut off also reports problems. They count only while there is no controller.
      - record: dmq:problem
        expr: >-
          max by (kind, subject, level, runbook) (
            (dmq_problem and on (instance) kafka_brokers) or (dmq_problem unless on () kafka_brokers)
          )

      - alert: NoController
        expr: absent(kafka_brokers)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: The cluster has no controller. Topics and leaders cannot change.
          runbook: docs/operate/runbooks.md#no-controller
          next: dmq cluster status

      - alert: PartitionsWithoutLeader
        expr: dmq:problem{kind="NO_LEADER"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Partitions have no leader: {{ $labels.subject }}."
          runbook: "{{ $labels.runbook }}"
          next: dmq cluster status

      - alert: WritesBlocked
        expr: dmq:problem{kind="WRITES_BLOCKED"}
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Writes are blocked. They wait for {{ $labels.subject }}."
          runbook: "{{ $labels.runbook }}"
          next: dmq cluster status

      - alert: WritesRefused
        expr: dmq:problem{kind="WRITES_REFUSED"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Too few replicas are in sync, so writes are refused: {{ $labels.subject }}."
          runbook: "{{ $labels.runbook }}"
          next: dmq cluster status

      - alert: WritesSlow
        expr: dmq:problem{kind="WRITES_SLOW"}
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Writes to {{ $labels.subject }} are slow."
          runbook: "{{ $labels.runbook }}"
          next: dmq cluster status

      - alert: ClientRefused
        expr: dmq:problem{kind=~"CLIENT_REFUSED|CONNECTIONS_FAIL"}
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Requests keep failing: {{ $labels.subject }}."
          runbook: "{{ $labels.runbook }}"
          next: dmq cluster status

      - alert: RecordsSkipped
        expr: dmq:problem{kind="RECORDS_SKIPPED"}
        labels: { severity: critical }
        annotations:
          summary: "Records were deleted before the group {{ $labels.subject }} read them."
          runbook: "{{ $labels.runbook }}"
          next: dmq cluster status

      - alert: DiskWillFill
        expr: dmq:problem{kind="DISK_FILLING"}
        labels: { severity: warning }
        annotations:
          summary: "A disk of {{ $labels.subject }} will soon be full."
          runbook: "{{ $labels.runbook }}"
          next: dmq cluster status

      - alert: ConsumerGroupBehind
        expr: dmq:problem{kind=~"GROUP_BEHIND|TRANSACTION_OPEN"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.subject }} is behind."
          runbook: "{{ $labels.runbook }}"
          next: dmq cluster status

      - alert: UnderReplicated
        expr: dmq:problem{kind="UNDER_REPLICATED"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Partitions lack a replica."
          runbook: "{{ $labels.runbook }}"
          next: dmq cluster status

      - alert: ClusterProblem
        expr: dmq:problem{level="error", kind!~"NO_CONTROLLER|NO_LEADER|WRITES_BLOCKED|WRITES_REFUSED|WRITES_SLOW|CLIENT_REFUSED|CONNECTIONS_FAIL|RECORDS_SKIPPED|DISK_FILLING|GROUP_BEHIND|TRANSACTION_OPEN|UNDER_REPLICATED"}
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.kind }}: {{ $labels.subject }}."
          runbook: "{{ $labels.runbook }}"
          next: dmq cluster status

      - alert: ClusterWarning
        expr: dmq:problem{level="warning", kind!~"NO_CONTROLLER|NO_LEADER|WRITES_BLOCKED|WRITES_REFUSED|WRITES_SLOW|CLIENT_REFUSED|CONNECTIONS_FAIL|RECORDS_SKIPPED|DISK_FILLING|GROUP_BEHIND|TRANSACTION_OPEN|UNDER_REPLICATED"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.kind }}: {{ $labels.subject }}."
          runbook: "{{ $labels.runbook }}"
          next: dmq cluster status

      - alert: ProblemsUnknown
        expr: absent(dmq_problems)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: No metadata node reports the problems of the cluster, so the alerts above cannot fire.
          next: dmq cluster status

      - alert: AcknowledgedRecordsMayBeLost
        expr: sum(increase(kafka_controller_controllerstats_uncleanleaderelections_total[10m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} leaders were elected that may lack acknowledged records."
          next: dmq metadata history --since 15m

      - alert: ProcessDown
        expr: up{job=~"broker|metadata-node"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} {{ $labels.instance }} does not respond."
          next: dmq cluster status

      - alert: MemoryPoolExhausted
        expr: dmq_pool_waiting > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} requests on {{ $labels.instance }} wait for memory of {{ $labels.pool }}."
          next: dmq quota list

      - alert: CpuOverloaded
        expr: rate(dmq_cpu_paced_seconds_total[5m]) > 0.5
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} slows down a heavy user, because its cores are overloaded. The log event cpu.paced names the user."
          next: dmq quota list

      - alert: ConsumerGroupsUnavailable
        expr: sum(kafka_server_group_coordinator_metrics_num_partitions{state="failed"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The groups of {{ $value }} partitions of __consumer_offsets cannot be loaded."
          next: dmq cluster status

      - alert: TransactionalIdsEvicted
        expr: increase(dmq_transactional_ids_evicted_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} evicts idle transactional ids. Reuse ids, or lower transactional.id.expiration.ms."
          next: dmq transaction list

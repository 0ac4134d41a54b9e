# Alert rules for Prometheus. `next` is the command that shows the details.
groups:
  - name: distributedmq
    rules:
      - alert: NoController
        expr: absent(kafka_brokers)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: The cluster has no controller. Topics and leaders cannot change.
          next: dmq raft status

      - alert: PartitionsWithoutLeader
        expr: max(kafka_controller_kafkacontroller_offlinepartitionscount) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions have no leader. Clients cannot use them."
          next: dmq cluster status

      - alert: WritesRefused
        expr: sum(kafka_server_replicamanager_underminisrpartitioncount) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions refuse writes with acks=all, because too few replicas are in sync."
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

      - alert: DatabaseUnavailable
        expr: dmq_sql_available == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Metadata node {{ $labels.instance }} cannot use its database, and does not vote."
          next: dmq cluster status

      - alert: BrokerDemoted
        expr: max(dmq_brokers_demoted) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} brokers are slow or half connected."
          next: dmq cluster status

      - alert: UnderReplicated
        expr: sum(kafka_server_replicamanager_underreplicatedpartitions) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} partitions have lacked a replica for 10 minutes."
          next: dmq cluster status

      - alert: DiskFailed
        expr: sum by (instance) (dmq_partitions_failed + dmq_partitions_fenced) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} have no working disk."
          next: dmq broker list

      - alert: MemoryPoolExhausted
        expr: dmq_pool_waiting > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} requests on {{ $labels.instance }} wait for memory of {{ $labels.pool }}."
          next: dmq quota list

      - alert: MemoryPoolRefuses
        expr: increase(dmq_pool_refusals_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "A user of {{ $labels.instance }} has reached its share of the pool {{ $labels.pool }}."
          next: dmq cluster status

      - alert: CpuOverloaded
        expr: rate(dmq_cpu_paced_seconds_total[5m]) > 0.5
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} slows down a heavy user, because its cores are overloaded. The log event cpu.paced names the user."
          next: dmq quota list

      - alert: ConsumerGroupBehind
        expr: max by (consumergroup) (dmq_consumer_group_lag_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.consumergroup }} is {{ $value | humanizeDuration }} behind."
          next: dmq group describe {{ $labels.consumergroup }}

      - alert: ConsumerLagUnknown
        expr: dmq_consumer_groups_unmeasured > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot measure the lag of {{ $value }} groups."
          next: dmq cluster status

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

      - alert: ClocksDiffer
        expr: dmq_broker_clock_confirmed == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} deletes no records by time: its clock is wrong, or it was down for over an hour."
          next: dmq doctor

      - alert: CertificateExpires
        expr: dmq_certificate_expires_seconds < 7 * 24 * 3600
        labels: { severity: warning }
        annotations:
          summary: "The certificate {{ $labels.file }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}."
          next: dmq cert --help

# docs/operate/kubernetes.md explains how to install and operate the cluster.

image:
  # Build the image and push it to your registry, then set its name here.
  repository: dmq
  # Default: the appVersion of the chart.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets with the credentials of the registry.
  pullSecrets: []

# Prefix of all resource names. Default: the release name, with `-dmq` unless it contains `dmq`.
fullnameOverride: ""
# Default: the prefix. It cannot change after the installation.
clusterId: ""
# DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local
# Further host names that HTTP requests may use, such as that of an Ingress.
allowedHosts: []

# `required` gives each broker its own node, and likewise each metadata node. With `preferred`,
# they share nodes if necessary, so the loss of one node can lose data.
antiAffinity: required

broker:
  # The ids start at 101. Drain the last brokers before you lower the number.
  replicas: 3
  # Settings by their Kafka names, such as `num.partitions: 6`. A change restarts the brokers.
  # Settings of the whole cluster, such as `min.insync.replicas`, belong in `clusterFile`.
  settings: {}
  # The rack of a broker is the first of these that exists: the label topology.kubernetes.io/zone
  # of its pod, its entry in `racks` (such as `"101": zone-a`), and `rack`.
  racks: {}
  rack: ""
  # A broker keeps serving until it can stop safely, or until 30 s of this time are left.
  terminationGracePeriodSeconds: 300
  # A broker becomes ready no sooner than this after its start, so the next one stops no sooner.
  # Use the connect timeout of your clients, which may still wait for the broker's old pod.
  readyDelaySeconds: 30
  storage:
    size: 100Gi
    # Default: the default storage class.
    className: ""
  # Brokers size their memory pools to the limit, which must be at least 512Mi.
  resources:
    requests: {cpu: 500m, memory: 2Gi}
    limits: {memory: 2Gi}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}
  # Further variables, such as OTEL_EXPORTER_OTLP_ENDPOINT or the credentials for tiered storage.
  env: []

metadata:
  # 1, 3, 5, 7 or 9. The ids start at 1. The number cannot change after the installation.
  replicas: 3
  # The volume for SQLite. Nodes that use Postgres have none.
  storage:
    size: 5Gi
    className: ""
  resources:
    requests: {cpu: 100m, memory: 512Mi}
    limits: {memory: 512Mi}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}
  env: []

# Store the metadata in existing Postgres servers. This cannot change after the installation.
postgres:
  # A Secret with the URL of one database for each metadata node, in the keys url-1, url-2, ...
  urlSecret: ""
  # A Secret whose key ca.crt is mounted as /etc/dmq/postgres/ca.crt.
  caSecret: ""

# The sections `raft` and `broker` of services.json.
timings:
  raft: {}
  broker: {}

security:
  # TLS, logins and enforced permissions. This cannot change after the installation.
  enabled: true
  # Users with all permissions, in addition to User:admin.
  superUsers: []
  # The section `security.oidc` of services.json.
  oidc: {}

tls:
  # job: a Job creates a CA and the certificates, and a CronJob renews them.
  # cert-manager: the chart creates Certificates.
  # secrets: you create the Secrets PREFIX-broker-tls, PREFIX-metadata-tls and PREFIX-admin-tls.
  source: job
  # When the CronJob looks for certificates that expire within 60 days.
  renewalSchedule: "17 3 * * *"
  # The issuer for cert-manager, such as {kind: Issuer, name: dmq}. Each certificate of its CA can
  # log in, so use it only for this cluster. Default: the chart creates a CA.
  issuerRef: {}

# Access for Kafka clients outside Kubernetes. It requires security.
external:
  enabled: false
  # NodePort or LoadBalancer. Each broker gets a Service, and one more is for the first connection.
  type: NodePort
  # The name or IPv4 address that clients use. `{id}` becomes the id of a broker, or `bootstrap`.
  # NodePort: a name that leads to any node. LoadBalancer: a name such as kafka-{id}.example.com.
  host: ""
  # NodePort: broker 101 has this port plus 101, and the bootstrap Service this port plus 100.
  nodePortBase: 31000
  # LoadBalancer: the port of all load balancers, and the networks that may connect.
  port: 9094
  sourceRanges: []
  # Annotations of the Services. `{id}` is replaced as in `host`.
  annotations: {}
  # SASL_SSL requires a password or a token. SSL also accepts client certificates.
  protocol: SASL_SSL
  # A Secret with tls.crt and tls.key from any CA. Default: the certificate of the brokers.
  certificateSecret: ""

networkPolicy:
  enabled: true
  # Peers that may connect to brokers and metadata nodes. Default: all pods in the namespace.
  clients:
    - podSelector: {}
  # Peers that may connect to the HTTP ports if `metrics.podMonitor` is set.
  monitoring:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}

# A pod in which `dmq` runs as User:admin. Everyone who may run `kubectl exec` there is an administrator.
admin:
  enabled: true

# The web console, for `kubectl port-forward`.
console:
  enabled: true
  readOnly: false

# Topics, settings and permissions that a Job applies after each installation and upgrade.
clusterFile:
  # A file in the format of `dmq cluster export`, as YAML or as text from --set-file.
  content: null
  # Also delete the topics, users and ACLs that the file does not list.
  prune: false

# A Job that refuses an upgrade if it would remove brokers with replicas, or change a fixed value.
upgradeCheck:
  enabled: true

metrics:
  # PodMonitors for the Prometheus Operator. They log in with the Secret PREFIX-prometheus-tls.
  podMonitor: false
  interval: 30s
  # The alert rules, as a PrometheusRule.
  rules: false
  # Labels by which your Prometheus selects PodMonitors and rules.
  labels: {}
  # The dashboards, as ConfigMaps for the sidecar of Grafana.
  dashboards: false
  dashboardLabels: {grafana_dashboard: "1"}

# The admin pod, the console and all Jobs.
tools:
  resources:
    requests: {cpu: 10m, memory: 64Mi}
    limits: {memory: 512Mi}
  nodeSelector: {}
  tolerations: []
  podLabels: {}
  podAnnotations: {}

log:
  # A level, or levels by target, such as `warn,metadata_node=debug`.
  level: info
  format: json

# Any user except root works. On OpenShift, set the three ids to null.
podSecurityContext:
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001

# Three metadata nodes and three brokers. Needs Kubernetes 1.28 or later.
#
#   deploy/package/build.sh             # builds the image
#   docker load --input target/package/dmq_*.oci.tar
#   docker tag dmq registry.example.com/dmq && docker push registry.example.com/dmq    # then change `image` below
#   kubectl apply --filename deploy/kubernetes/dmq.yml
#   kubectl --namespace dmq rollout status statefulset/broker
#   kubectl --namespace dmq exec broker-101 -- dmq cluster status
#
# Kafka clients in the Kubernetes cluster connect to broker.dmq.svc:9092. The names of the pods contain their ids, so
# another broker needs an entry in services.json and one more replica.
#
# Security is off: every pod that can connect can read and write everything. docs/operate/security.md describes how to encrypt
# connections and to limit users.
apiVersion: v1
kind: Namespace
metadata:
  name: dmq
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: services
  namespace: dmq
data:
  services.json: |
    {
      "clusterId": "kubernetes",
      "security": {"mode": "off"},
      "services": {
        "metadata-services": [
          {"id": 1, "host": "0.0.0.0", "port": 9091, "url": "http://metadata-1.metadata.dmq.svc:9091"},
          {"id": 2, "host": "0.0.0.0", "port": 9091, "url": "http://metadata-2.metadata.dmq.svc:9091"},
          {"id": 3, "host": "0.0.0.0", "port": 9091, "url": "http://metadata-3.metadata.dmq.svc:9091"}
        ],
        "storage-services": [
          {"id": 101, "host": "0.0.0.0", "port": 8081, "kafkaPort": 9092,
           "advertisedHost": "broker-101.broker.dmq.svc"},
          {"id": 102, "host": "0.0.0.0", "port": 8081, "kafkaPort": 9092,
           "advertisedHost": "broker-102.broker.dmq.svc"},
          {"id": 103, "host": "0.0.0.0", "port": 8081, "kafkaPort": 9092,
           "advertisedHost": "broker-103.broker.dmq.svc"}
        ]
      }
    }
---
apiVersion: v1
kind: Service
metadata:
  name: metadata
  namespace: dmq
spec:
  clusterIP: None
  # The nodes find each other before they are ready.
  publishNotReadyAddresses: true
  selector: {app: metadata}
  ports:
    - {name: http, port: 9091}
---
apiVersion: v1
kind: Service
metadata:
  name: broker
  namespace: dmq
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: broker}
  ports:
    - {name: http, port: 8081}
    - {name: kafka, port: 9092}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: metadata
  namespace: dmq
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: metadata}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: broker
  namespace: dmq
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: broker}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: metadata
  namespace: dmq
spec:
  serviceName: metadata
  replicas: 3
  ordinals: {start: 1}
  # A node becomes ready only with a majority.
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: metadata}}
  template:
    metadata:
      labels: {app: metadata}
    spec:
      terminationGracePeriodSeconds: 40
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
        # Otherwise each start would change the permissions of all files.
        fsGroupChangePolicy: OnRootMismatch
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: metadata}}
      containers:
        - name: metadata-node
          image: dmq:latest
          imagePullPolicy: IfNotPresent
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          args: ["metadata-node", "--id", "$(ID)"]
          env:
            - name: ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - {name: DMQ_SERVICES, value: /etc/dmq/services.json}
            - {name: DMQ_DATA_DIR, value: /var/lib/dmq}
            - {name: DMQ_ALLOWED_HOSTS, value: "*.svc,*.svc.cluster.local"}
            - {name: DMQ_LOG_FORMAT, value: json}
          ports:
            - {name: http, containerPort: 9091}
          readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 2}
          volumeMounts:
            - {name: services, mountPath: /etc/dmq}
            - {name: data, mountPath: /var/lib/dmq}
      volumes:
        - {name: services, configMap: {name: services}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 5Gi}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: broker
  namespace: dmq
spec:
  serviceName: broker
  replicas: 3
  ordinals: {start: 101}
  podManagementPolicy: Parallel
  # After a restart, the replicas of a broker have this time to catch up before the next broker stops.
  minReadySeconds: 30
  selector: {matchLabels: {app: broker}}
  template:
    metadata:
      labels: {app: broker}
    spec:
      terminationGracePeriodSeconds: 40
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
        # Otherwise each start would change the permissions of all files.
        fsGroupChangePolicy: OnRootMismatch
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: broker}}
      containers:
        - name: broker
          image: dmq:latest
          imagePullPolicy: IfNotPresent
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          args: ["broker", "--id", "$(ID)"]
          env:
            - name: ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - {name: DMQ_SERVICES, value: /etc/dmq/services.json}
            - {name: DMQ_DATA_DIR, value: /var/lib/dmq/replicas}
            - {name: DMQ_ALLOWED_HOSTS, value: "*.svc,*.svc.cluster.local"}
            - {name: DMQ_LOG_FORMAT, value: json}
          ports:
            - {name: http, containerPort: 8081}
            - {name: kafka, containerPort: 9092}
          readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 2}
          volumeMounts:
            - {name: services, mountPath: /etc/dmq}
            - {name: data, mountPath: /var/lib/dmq}
      volumes:
        - {name: services, configMap: {name: services}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 100Gi}}}

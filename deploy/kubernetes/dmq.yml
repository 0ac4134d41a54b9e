# Three metadata nodes and three brokers, with TLS and logins. Needs Kubernetes 1.28 and three nodes.
# Generated from deploy/helm/dmq by deploy/kubernetes/generate.sh; do not edit it in the repository.
# docs/operate/kubernetes.md explains how to build the image and how to use the cluster.
#
# Unlike Helm, kubectl does not refuse unsafe changes. Drain brokers before you remove them, and
# never change the number of metadata nodes.
apiVersion: v1
kind: Namespace
metadata:
  name: dmq
---
# All pods of the release refuse the connections that these rules do not allow.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: dmq
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: dmq
      app.kubernetes.io/instance: "dmq"
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 8081}, {port: 9091}, {port: 9092}]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: dmq
              app.kubernetes.io/instance: "dmq"
        - podSelector: {}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dmq-metadata
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: dmq
      app.kubernetes.io/instance: "dmq"
      app.kubernetes.io/component: metadata
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dmq-broker
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: dmq
      app.kubernetes.io/instance: "dmq"
      app.kubernetes.io/component: broker
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dmq-certificates
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: dmq
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
data:
  services.json: |
    {
      "clusterId": "dmq",
      "security": {
        "authorization": "enforce",
        "directory": "/etc/dmq/security",
        "mode": "required",
        "superUsers": "User:admin"
      },
      "services": {
        "metadata-services": [
          {
            "database": "sqlite:/var/lib/dmq/metadata/raft.db",
            "host": "0.0.0.0",
            "id": 1,
            "port": 9091,
            "url": "http://dmq-metadata-1.dmq.svc:9091"
          },
          {
            "database": "sqlite:/var/lib/dmq/metadata/raft.db",
            "host": "0.0.0.0",
            "id": 2,
            "port": 9091,
            "url": "http://dmq-metadata-2.dmq.svc:9091"
          },
          {
            "database": "sqlite:/var/lib/dmq/metadata/raft.db",
            "host": "0.0.0.0",
            "id": 3,
            "port": 9091,
            "url": "http://dmq-metadata-3.dmq.svc:9091"
          }
        ],
        "storage-defaults": {
          "advertisedHost": "dmq-broker-{id}.dmq.svc",
          "dataDir": "/var/lib/dmq/broker-{id}",
          "host": "0.0.0.0",
          "listeners": [
            {
              "name": "INTERNAL",
              "port": 9092
            }
          ],
          "port": 8081
        },
        "storage-services": [
          {
            "advertisedHost": "dmq-broker-101.dmq.svc",
            "dataDir": "/var/lib/dmq/broker-101",
            "host": "0.0.0.0",
            "id": 101,
            "listeners": [
              {
                "name": "INTERNAL",
                "port": 9092
              }
            ],
            "port": 8081
          },
          {
            "advertisedHost": "dmq-broker-102.dmq.svc",
            "dataDir": "/var/lib/dmq/broker-102",
            "host": "0.0.0.0",
            "id": 102,
            "listeners": [
              {
                "name": "INTERNAL",
                "port": 9092
              }
            ],
            "port": 8081
          },
          {
            "advertisedHost": "dmq-broker-103.dmq.svc",
            "dataDir": "/var/lib/dmq/broker-103",
            "host": "0.0.0.0",
            "id": 103,
            "listeners": [
              {
                "name": "INTERNAL",
                "port": 9092
              }
            ],
            "port": 8081
          }
        ]
      }
    }
  broker.ids: "101 102 103"
  clusterId: dmq
  metadata.database: SQLite
  metadata.replicas: "3"
  security.enabled: "true"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dmq-certificates
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
rules:
  # Kubernetes cannot limit `create` to names.
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, update]
    resourceNames:
      - dmq-ca
      - dmq-broker-tls
      - dmq-metadata-tls
      - dmq-admin-tls
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dmq-certificates
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: dmq-certificates}
subjects:
  - {kind: ServiceAccount, name: dmq-certificates, namespace: "dmq"}
---
# For the first connection of clients. It contains only brokers that are ready.
apiVersion: v1
kind: Service
metadata:
  name: dmq
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
spec:
  selector:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
    app.kubernetes.io/component: broker
  ports: [{name: kafka, port: 9092}, {name: http, port: 8081}]
---
apiVersion: v1
kind: Service
metadata:
  name: dmq-metadata
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
    app.kubernetes.io/component: metadata
  ports: [{name: http, port: 9091}]
---
# This address outlives the pod, so DNS caches never return an old one.
apiVersion: v1
kind: Service
metadata:
  name: dmq-metadata-1
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: dmq-metadata-1}
  ports: [{name: http, port: 9091}]
---
# This address outlives the pod, so DNS caches never return an old one.
apiVersion: v1
kind: Service
metadata:
  name: dmq-metadata-2
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: dmq-metadata-2}
  ports: [{name: http, port: 9091}]
---
# This address outlives the pod, so DNS caches never return an old one.
apiVersion: v1
kind: Service
metadata:
  name: dmq-metadata-3
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: dmq-metadata-3}
  ports: [{name: http, port: 9091}]
---
apiVersion: v1
kind: Service
metadata:
  name: dmq-broker
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
    app.kubernetes.io/component: broker
  ports: [{name: kafka, port: 9092}, {name: http, port: 8081}]
---
# This address outlives the pod, so DNS caches never return an old one.
apiVersion: v1
kind: Service
metadata:
  name: dmq-broker-101
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: dmq-broker-101}
  ports: [{name: kafka, port: 9092}, {name: http, port: 8081}]
---
# This address outlives the pod, so DNS caches never return an old one.
apiVersion: v1
kind: Service
metadata:
  name: dmq-broker-102
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: dmq-broker-102}
  ports: [{name: kafka, port: 9092}, {name: http, port: 8081}]
---
# This address outlives the pod, so DNS caches never return an old one.
apiVersion: v1
kind: Service
metadata:
  name: dmq-broker-103
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: dmq-broker-103}
  ports: [{name: kafka, port: 9092}, {name: http, port: 8081}]
---
# For `kubectl exec`. The servers do not have the key of the administrator.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dmq-admin
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: dmq
      app.kubernetes.io/instance: "dmq"
      app.kubernetes.io/component: admin
  template:
    metadata:
      labels:
        app.kubernetes.io/name: dmq
        app.kubernetes.io/instance: "dmq"
        app.kubernetes.io/component: admin
    spec:
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      automountServiceAccountToken: false
      restartPolicy: Always
      containers:
        - name: dmq
          image: "dmq:0.3.0"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 10m
              memory: 64Mi
          command:
            - sh
            - -ec
            - |
              trap 'exit 0' TERM
              while true; do sleep 3600 & wait; done
          workingDir: /tmp
          env:
            - {name: DMQ_SERVICES, value: /etc/dmq/config/services.json}
            - {name: DMQ_LOG, value: "info"}
            - {name: DMQ_LOG_FORMAT, value: json}
            - {name: HOME, value: /tmp}
          volumeMounts:
            - {name: config, mountPath: /etc/dmq/config, readOnly: true}
            - {name: security, mountPath: /etc/dmq/security, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: config
          configMap: {name: dmq}
        - name: security
          projected:
            # 0440
            defaultMode: 288
            sources:
              - secret: {name: dmq-admin-tls}
        - name: tmp
          emptyDir: {sizeLimit: 1Gi}
---
# The console does not encrypt connections, so it listens only for `kubectl port-forward`.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dmq-console
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: dmq
      app.kubernetes.io/instance: "dmq"
      app.kubernetes.io/component: console
  template:
    metadata:
      labels:
        app.kubernetes.io/name: dmq
        app.kubernetes.io/instance: "dmq"
        app.kubernetes.io/component: console
      annotations:
        checksum/services: 6f7a95dd7a680b6a67c0ad9b9da6d034f8af177975d86eb9c8b2943b594b045f
    spec:
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      automountServiceAccountToken: false
      containers:
        - name: dmq
          image: "dmq:0.3.0"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 10m
              memory: 64Mi
          command: [dmq, console, --host=127.0.0.1]
          env:
            - {name: DMQ_SERVICES, value: /etc/dmq/config/services.json}
            - {name: DMQ_LOG, value: "info"}
            - {name: DMQ_LOG_FORMAT, value: json}
          volumeMounts:
            - {name: config, mountPath: /etc/dmq/config, readOnly: true}
            - {name: security, mountPath: /etc/dmq/security, readOnly: true}
      volumes:
        - name: config
          configMap: {name: dmq}
        - name: security
          projected:
            # 0440
            defaultMode: 288
            sources:
              - secret: {name: dmq-broker-tls, items: [{key: ca.crt, path: ca.crt}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dmq-metadata
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
spec:
  serviceName: dmq-metadata
  replicas: 3
  ordinals: {start: 1}
  # A pod may need the others to become ready. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: dmq
      app.kubernetes.io/instance: "dmq"
      app.kubernetes.io/component: metadata
  template:
    metadata:
      labels:
        app.kubernetes.io/name: dmq
        app.kubernetes.io/instance: "dmq"
        app.kubernetes.io/component: metadata
      annotations:
        checksum/services: 6f7a95dd7a680b6a67c0ad9b9da6d034f8af177975d86eb9c8b2943b594b045f
    spec:
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - labelSelector:
                matchLabels:
                  app.kubernetes.io/component: metadata
                  app.kubernetes.io/instance: dmq
                  app.kubernetes.io/name: dmq
              topologyKey: kubernetes.io/hostname
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          # DoNotSchedule would exclude all nodes without a zone.
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/component: metadata
              app.kubernetes.io/instance: dmq
              app.kubernetes.io/name: dmq
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 40
      containers:
        - name: dmq
          image: "dmq:0.3.0"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 100m
              memory: 512Mi
          command:
            - dmq
            - metadata-node
            - --id=$(POD_INDEX)
          env:
            - name: POD_INDEX
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - {name: DMQ_SERVICES, value: /etc/dmq/config/services.json}
            - {name: DMQ_LOG, value: "info"}
            - {name: DMQ_LOG_FORMAT, value: json}
            - {name: DMQ_ALLOWED_HOSTS, value: "*.dmq.svc,*.dmq.svc.cluster.local,dmq,dmq.dmq,schema-registry"}
          ports:
            - {name: http, containerPort: 9091}
          # Recovery after a power failure can be slow, so a start may take an hour.
          startupProbe:
            httpGet: {path: /livez, port: http, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 1800
          livenessProbe:
            httpGet: {path: /livez, port: http, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          volumeMounts:
            - {name: config, mountPath: /etc/dmq/config, readOnly: true}
            - {name: security, mountPath: /etc/dmq/security, readOnly: true}
            - {name: data, mountPath: /var/lib/dmq}
      volumes:
        - name: config
          configMap: {name: dmq}
        - name: security
          projected:
            # 0440
            defaultMode: 288
            sources:
              - secret: {name: dmq-metadata-tls}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: "5Gi"}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dmq-broker
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
spec:
  serviceName: dmq-broker
  replicas: 3
  ordinals: {start: 101}
  # A pod may need the others to become ready. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: dmq
      app.kubernetes.io/instance: "dmq"
      app.kubernetes.io/component: broker
  template:
    metadata:
      labels:
        app.kubernetes.io/name: dmq
        app.kubernetes.io/instance: "dmq"
        app.kubernetes.io/component: broker
      annotations:
        checksum/services: cccd3eb1e1a4f09661d5220bec6df7ca7d682247530699dd387e6f6d09040544
    spec:
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - labelSelector:
                matchLabels:
                  app.kubernetes.io/component: broker
                  app.kubernetes.io/instance: dmq
                  app.kubernetes.io/name: dmq
              topologyKey: kubernetes.io/hostname
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          # DoNotSchedule would exclude all nodes without a zone.
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/component: broker
              app.kubernetes.io/instance: dmq
              app.kubernetes.io/name: dmq
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 300
      containers:
        - name: dmq
          image: "dmq:0.3.0"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 2Gi
          command:
            - dmq
            - broker
            - --id=$(POD_INDEX)
          env:
            - name: POD_INDEX
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - {name: DMQ_SERVICES, value: /etc/dmq/config/services.json}
            - {name: DMQ_LOG, value: "info"}
            - {name: DMQ_LOG_FORMAT, value: json}
            - {name: DMQ_ALLOWED_HOSTS, value: "*.dmq.svc,*.dmq.svc.cluster.local,dmq,dmq.dmq,schema-registry"}
            - name: DMQ_RACK
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - {name: DMQ_SHUTDOWN_WAIT_MS, value: "270000"}
          ports:
            - {name: http, containerPort: 8081}
            - {name: kafka, containerPort: 9092}
          # Recovery after a power failure can be slow, so a start may take an hour.
          startupProbe:
            httpGet: {path: /livez, port: http, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 1800
          livenessProbe:
            httpGet: {path: /livez, port: http, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTPS}
            initialDelaySeconds: 30
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          volumeMounts:
            - {name: config, mountPath: /etc/dmq/config, readOnly: true}
            - {name: security, mountPath: /etc/dmq/security, readOnly: true}
            - {name: data, mountPath: /var/lib/dmq}
      volumes:
        - name: config
          configMap: {name: dmq}
        - name: security
          projected:
            # 0440
            defaultMode: 288
            sources:
              - secret: {name: dmq-broker-tls}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: "100Gi"}}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: dmq-certificates
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
spec:
  schedule: "17 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: 600
      # A Job cannot be changed, so the next `kubectl apply` needs its name.
      ttlSecondsAfterFinished: 600
      template:
        metadata:
          labels:
            app.kubernetes.io/name: dmq
            app.kubernetes.io/instance: "dmq"
            app.kubernetes.io/component: certificates
        spec:
          enableServiceLinks: false
          securityContext:
            fsGroup: 10001
            fsGroupChangePolicy: OnRootMismatch
            runAsGroup: 10001
            runAsNonRoot: true
            runAsUser: 10001
            seccompProfile:
              type: RuntimeDefault
          serviceAccountName: dmq-certificates
          restartPolicy: Never
          containers:
            - name: dmq
              image: "dmq:0.3.0"
              imagePullPolicy: IfNotPresent
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              terminationMessagePolicy: FallbackToLogsOnError
              resources:
                limits:
                  memory: 512Mi
                requests:
                  cpu: 10m
                  memory: 64Mi
              command:
                - dmq
                - cert
                - kubernetes
                - --prefix=dmq
                - --cluster-id=dmq
                - --broker-host=*.dmq.svc
                - --broker-host=*.dmq.svc.cluster.local
                - --broker-host=dmq
                - --broker-host=dmq.dmq
                - --broker-host=schema-registry
                - --metadata-host=*.dmq.svc
                - --metadata-host=*.dmq.svc.cluster.local
                - --metadata-host=dmq
                - --metadata-host=dmq.dmq
                - --metadata-host=schema-registry
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dmq-issue
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
  annotations:
    helm.sh/hook: pre-install,pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "-1"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dmq-issue
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
  annotations:
    helm.sh/hook: pre-install,pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "-1"
rules:
  # Kubernetes cannot limit `create` to names.
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, update]
    resourceNames:
      - dmq-ca
      - dmq-broker-tls
      - dmq-metadata-tls
      - dmq-admin-tls
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dmq-issue
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
  annotations:
    helm.sh/hook: pre-install,pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "-1"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: dmq-issue}
subjects:
  - {kind: ServiceAccount, name: dmq-issue, namespace: "dmq"}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: dmq-issue
  namespace: "dmq"
  labels:
    app.kubernetes.io/name: dmq
    app.kubernetes.io/instance: "dmq"
  annotations:
    helm.sh/hook: pre-install,pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 3
  activeDeadlineSeconds: 600
  # A Job cannot be changed, so the next `kubectl apply` needs its name.
  ttlSecondsAfterFinished: 600
  template:
    metadata:
      labels:
        app.kubernetes.io/name: dmq
        app.kubernetes.io/instance: "dmq"
        app.kubernetes.io/component: certificates
    spec:
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: dmq-issue
      restartPolicy: Never
      containers:
        - name: dmq
          image: "dmq:0.3.0"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 10m
              memory: 64Mi
          command:
            - dmq
            - cert
            - kubernetes
            - --prefix=dmq
            - --cluster-id=dmq
            - --broker-host=*.dmq.svc
            - --broker-host=*.dmq.svc.cluster.local
            - --broker-host=dmq
            - --broker-host=dmq.dmq
            - --broker-host=schema-registry
            - --metadata-host=*.dmq.svc
            - --metadata-host=*.dmq.svc.cluster.local
            - --metadata-host=dmq
            - --metadata-host=dmq.dmq
            - --metadata-host=schema-registry

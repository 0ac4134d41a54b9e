# A Postgres server with TLS. The test replaces NAME.
apiVersion: v1
kind: Pod
metadata: {name: NAME, labels: {database: NAME}}
spec:
  securityContext: {fsGroup: 999}
  containers:
    - name: postgres
      image: postgres:17
      args: [postgres, --ssl=on, --ssl_cert_file=/tls/tls.crt, --ssl_key_file=/tls/tls.key]
      env:
        - {name: POSTGRES_USER, value: dmq}
        - {name: POSTGRES_PASSWORD, value: secret}
        - {name: POSTGRES_DB, value: dmq}
      readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 1}
      volumeMounts: [{name: tls, mountPath: /tls}]
  volumes: [{name: tls, secret: {secretName: postgres-tls, defaultMode: 0640}}]
---
apiVersion: v1
kind: Service
metadata: {name: NAME}
spec:
  selector: {database: NAME}
  ports: [{port: 5432}]

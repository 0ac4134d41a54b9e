# The defaults of the chart, for one small node and for clients outside Kubernetes.
image: {repository: dmq, tag: latest, pullPolicy: Never}
antiAffinity: preferred
broker:
  resources:
    requests: {cpu: 100m, memory: 128Mi}
metadata:
  resources:
    requests: {cpu: 100m, memory: 64Mi}
external: {enabled: true, host: 10.213.0.1}

apiVersion: v2
name: dmq
description: DistributedMQ, a message broker that speaks the Kafka protocol
type: application
version: 0.3.0
appVersion: 0.3.0
# Pods read their id from the label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.28.0-0"
keywords: [kafka, messaging, streaming]

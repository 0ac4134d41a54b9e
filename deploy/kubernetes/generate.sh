#!/usr/bin/env bash
# Prints the Helm chart as a manifest for `kubectl apply`.
#
# usage: generate.sh [OPTION...]    options of `helm template`, such as --values FILE
set -euo pipefail

chart=$(dirname "$0")/../helm/dmq
# kubectl ignores the order of hooks. Pods wait for their certificates, but nothing would wait for the check.
resources=$(helm template dmq "$chart" --namespace dmq --skip-tests --set upgradeCheck.enabled=false "$@")

cat <<'END'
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
END
grep -v -e '^# Source: ' -e '^$' <<<"$resources"

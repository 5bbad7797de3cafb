# A Kubernetes control plane or worker node: the edge node with Kubernetes.
include:
  - edge.yaml
  - parts/kubernetes.yaml
name: kubernetes
version: 0.1.0
description: the edge node with Kubernetes 1.37
needs: {memory: 4GiB}
update: {gateSeconds: 300}

# A Kubernetes node for real-time workloads.
include:
  - kubernetes.yaml
  - parts/realtime.yaml
name: kubernetes-realtime
version: 0.1.0
description: the edge node with Kubernetes 1.37 and a real-time kernel

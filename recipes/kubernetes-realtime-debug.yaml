# The real-time Kubernetes node with latency measurement and tracing tools.
include:
  - kubernetes-realtime.yaml
  - parts/debug.yaml
name: kubernetes-realtime-debug
version: 0.1.0
description: the real-time Kubernetes node with cyclictest, strace and tcpdump

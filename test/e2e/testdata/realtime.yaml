# The shipped real-time Kubernetes with cyclictest, DPDK and a login for root.
include: ["roost:kubernetes-realtime-debug.yaml", "roost:parts/dpdk.yaml", root-login.yaml]
name: realtime
version: 1.0.0

# The shipped real-time Kubernetes with cyclictest, DPDK and a login for root.
include: ["roost:kubernetes-realtime-debug.yaml", "roost:parts/dpdk.yaml", root-login.yaml]
name: realtime
version: 1.0.0
recommends: [nfs-kernel-server]    # the scenario starts it; the units of a recommended package are disabled

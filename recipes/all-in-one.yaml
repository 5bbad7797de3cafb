# The entire cloud on one host: storage, VMs and containers.
include:
  - edge.yaml
  - parts/ceph.yaml
  - parts/openstack-controller.yaml
  - parts/openstack-compute.yaml
  - parts/kubernetes.yaml
  - parts/kubernetes-rbd.yaml
  - parts/openstack-rbd.yaml
  - parts/kubernetes-ingress-pool.yaml
name: all-in-one
version: 0.1.0
description: the edge node with Ceph 18.2, OpenStack 2025.1 and Kubernetes 1.37
needs: {memory: 8GiB}
update: {gateSeconds: 600}

# VMs and their storage. It is all-in-one without Kubernetes, which takes long to compile.
include:
  - edge.yaml
  - parts/ceph.yaml
  - parts/openstack-controller.yaml
  - parts/openstack-rbd.yaml
  - parts/openstack-compute.yaml
name: openstack
version: 0.1.0
description: the edge node with OpenStack 2025.1 and Ceph 18.2, for VMs
needs: {memory: 8GiB}
update: {gateSeconds: 600}

# An OpenStack compute node: the edge node with the hypervisor and its networking.
include:
  - edge.yaml
  - parts/openstack-compute.yaml
name: openstack-compute
version: 0.1.0
description: the edge node with the OpenStack 2025.1 compute services
recommends: [ceph-common, python3-rbd]    # for disks in Ceph
needs: {memory: 4GiB}
update: {gateSeconds: 300}

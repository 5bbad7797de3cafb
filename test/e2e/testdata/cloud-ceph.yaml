# OpenStack with its control plane and its virtual machines, and Ceph for their volumes, on one host.
include: ["roost:edge.yaml", "roost:parts/ceph.yaml", "roost:parts/openstack-controller.yaml", "roost:parts/openstack-rbd.yaml", "roost:parts/openstack-compute.yaml"]
name: cloud
version: 1.0.0

# OpenStack with its control plane and its virtual machines on one host.
include: ["roost:edge.yaml", "roost:parts/openstack-controller.yaml", "roost:parts/openstack-compute.yaml"]
name: cloud
version: 1.0.0

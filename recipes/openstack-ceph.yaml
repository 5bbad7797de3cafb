# An OpenStack controller that stores images and volumes in the site's Ceph.
include:
  - edge.yaml
  - parts/ceph.yaml
  - parts/openstack-controller.yaml
  - parts/openstack-rbd.yaml
name: openstack-ceph
version: 0.1.0
description: the edge node with the OpenStack 2025.1 control plane, and Ceph 18.2 for images and volumes
needs: {memory: 8GiB}
update: {gateSeconds: 600}

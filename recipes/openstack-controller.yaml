# An OpenStack controller: the edge node with the APIs, the dashboard, the database and the message queue.
include:
  - edge.yaml
  - parts/openstack-controller.yaml
name: openstack-controller
version: 0.1.0
description: the edge node with the OpenStack 2025.1 control plane
needs: {memory: 8GiB}
update: {gateSeconds: 600}

# The release of the scenario hosts: the shipped edge with 802.1X, and containerd and runc to run nested containers.
include: ["roost:edge.yaml", "roost:parts/8021x.yaml"]
name: edge
version: 1.0.0
packages: [containerd, runc]
ports:
  - {port: 32768-60999, unit: containerd.service, local: true}

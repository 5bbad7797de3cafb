# The release of the scenario hosts: the shipped edge with 802.1X, the root shell, and containerd and runc.
include: ["roost:edge.yaml", "roost:parts/8021x.yaml", "roost:parts/shell.yaml"]
name: edge
version: 1.0.0
packages: [containerd, runc]
ports:
  - {port: 32768-60999, unit: containerd.service, local: true}

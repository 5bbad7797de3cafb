# The release that containers of the lab run in tests: the shipped edge, and containerd and runc to run more in them.
include: ["roost:edge.yaml"]
name: edge
version: 1.0.0
packages: [containerd, runc]
ports:
  - {port: 32768-60999, unit: containerd.service, local: true}

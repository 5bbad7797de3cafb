# Release 2 of a machine with volumes: the shipped recipe on another kernel, that of Debian's last point release. It declares
# one directory to be as it was when release 2 is left. The gates have the time that an emulated machine needs.
include: ["roost:kubernetes-ceph.yaml"]
name: kubernetes-ceph
version: 2.0.0
pins:
  - {package: "linux-image-*", suite: trixie}
state:
  - {path: /var/lib/judge, rollback: restore}
update: {gateSeconds: 3600}

# Release 2, with a directory that a rollback restores.
include: [kubernetes-ceph-2.yaml]
name: kubernetes-ceph
version: 2.0.0
state:
  - {path: /var/lib/restored, rollback: restore}

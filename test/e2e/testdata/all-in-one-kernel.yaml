# Release 2 of all-in-one-root, with the kernel of Debian's last point release, and a directory that a rollback restores.
include: [all-in-one-root.yaml]
name: all-in-one
version: 2.0.0
pins:
  - {package: "linux-image-*", suite: trixie}
state:
  - {path: /var/lib/judge, rollback: restore}

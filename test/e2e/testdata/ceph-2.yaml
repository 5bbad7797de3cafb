# A release after the shipped one, with one file changed.
include: ["roost:ceph.yaml"]
name: ceph
version: 2.0.0
files:
  - {path: /etc/motd, content: "This host runs release 2.\n"}

# The storage node from Debian's next suite, which has the next major version of Ceph.
include: ["roost:ceph.yaml", "roost:parts/debian-14.yaml"]
name: ceph
version: 3.0.0

# Only the monitor of Ceph, for a witness. A recipe with ceph.yaml does not need it; that file explains the entries.
component: {name: ceph, of: ceph-mon}
packages: [ceph-base, ceph-mon]
recommends: [chrony]
coexist: [time-daemon]
remove:
  # Linker, assembler and profiler.
  - /usr/bin/x86_64-linux-gnu-*
  - /usr/bin/gprofng*
  - /usr/lib/x86_64-linux-gnu/gprofng/**
  - /usr/lib/x86_64-linux-gnu/ldscripts/**
  - /usr/lib/x86_64-linux-gnu/libgprofng.*
  # Clients of the data, tools for OSDs, and their libraries.
  - /usr/bin/ceph-kvstore-tool
  - /usr/bin/ceph-syn
  - /usr/bin/cephfs-*
  - /usr/bin/rados
  - /usr/bin/radosgw-admin
  - /usr/bin/rbd
  - /usr/bin/rbd-replay*
  - /usr/sbin/xfs_*
  - /usr/lib/python3/dist-packages/cephfs.*
  - /usr/lib/python3/dist-packages/rbd.*
  - /usr/lib/x86_64-linux-gnu/libcephfs.*
  - /usr/lib/x86_64-linux-gnu/libicu*
  - /usr/lib/x86_64-linux-gnu/libradosstriper.*
  - /usr/lib/x86_64-linux-gnu/librbd.*
  - /usr/lib/x86_64-linux-gnu/rados-classes/**
  - /usr/lib/python3/dist-packages/chardet/**
  - /usr/lib/python3.*/pydoc_data/**
  - /usr/lib/python3.*/test/**
state:
  - {path: /var/lib/ceph, owner: ceph, mode: 0750}
  - {path: /var/lib/ceph/crash, owner: ceph, mode: 0750, rollback: drop}
  - {path: /var/lib/ceph/crash/posted, owner: ceph, mode: 0750, rollback: drop}
  - {path: /var/lib/ceph/mon, owner: ceph, mode: 0750}
  - {path: /var/lib/ceph/tmp, owner: ceph, mode: 0750, rollback: drop}
  - {path: /var/log/ceph, owner: ceph, mode: 0750}
ports:
  - {port: 123, protocol: udp, unit: chrony.service, from: subnets}  # NTP, on controllers if there are several
  - {port: 3300, unit: "ceph-mon@.service", from: storage}      # Ceph monitor (msgr2), for all Ceph clients and daemons
  - {port: 6789, unit: "ceph-mon@.service", from: storage}           # Ceph monitor (msgr1)
units:
  disable:
    - ceph-crash.service
    - ceph-mon.target
    - ceph.target
    - rbdmap.service
    - nvmefc-boot-connections.service
    - nvmf-autoconnect.service
    - smartmontools.service
  mask: [ceph-mon.service]
gates:
  - {name: ceph, kind: component}

# Ceph: monitor, manager, OSD, file system and S3 daemons, and ceph-volume to prepare disks. roostd writes /etc/ceph
# and starts the instances that the host should run.
include: [backup.yaml]
component: {name: ceph, of: ceph-mon}
packages:
  - ceph-common
  - ceph-mds
  - ceph-mgr
  - ceph-mon
  - ceph-osd
  - radosgw
# roostd replaces systemd-timesyncd with chrony once Ceph runs on several controllers.
recommends: [chrony]
coexist: [time-daemon]
edits:
  # The manager runs each module in a subinterpreter, which bcrypt does not support. bcrypt is used only for dashboard
  # passwords. Ceph 20 no longer imports it there.
  - path: /usr/share/ceph/mgr/mgr_util.py
    old: "import bcrypt\n"
    new: "try:\n    import bcrypt\nexcept ImportError:\n    bcrypt = None\n"
    optional: true
remove:
  # Linker, assembler and profiler.
  - /usr/bin/x86_64-linux-gnu-*
  - /usr/bin/gprofng*
  - /usr/lib/x86_64-linux-gnu/gprofng/**
  - /usr/lib/x86_64-linux-gnu/ldscripts/**
  # Test suites that Python packages install.
  - /usr/lib/python3/dist-packages/*/test/**
  - /usr/lib/python3/dist-packages/*/tests/**
  - /usr/lib/python3/dist-packages/*/*/tests/**
  - /usr/lib/python3.*/test/**
  - /usr/lib/python3.*/idlelib/**
  - /usr/lib/python3.*/turtledemo/**
  - /usr/lib/python3.*/ensurepip/**
state:
  - {path: /var/lib/ceph, owner: ceph, mode: 0750}
  - {path: /var/lib/ceph/bootstrap-mds, owner: ceph, mode: 0700}
  - {path: /var/lib/ceph/bootstrap-mgr, owner: ceph, mode: 0700}
  - {path: /var/lib/ceph/bootstrap-osd, owner: ceph, mode: 0700}
  - {path: /var/lib/ceph/bootstrap-rbd, owner: ceph, mode: 0700}
  - {path: /var/lib/ceph/bootstrap-rgw, owner: ceph, mode: 0700}
  - {path: /var/lib/ceph/crash, owner: ceph, mode: 0750, rollback: drop}
  - {path: /var/lib/ceph/crash/posted, owner: ceph, mode: 0750, rollback: drop}
  - {path: /var/lib/ceph/mds, owner: ceph, mode: 0750}
  - {path: /var/lib/ceph/mgr, owner: ceph, mode: 0750}
  # Never restore an older copy, because the OSDs have newer maps by then. Releases with the same Ceph version can read
  # each other's data.
  - {path: /var/lib/ceph/mon, owner: ceph, mode: 0750}
  - {path: /var/lib/ceph/osd, owner: ceph, mode: 0750}
  - {path: /var/lib/ceph/radosgw, owner: ceph, mode: 0750}
  - {path: /var/lib/ceph/tmp, owner: ceph, mode: 0750, rollback: drop}
  - {path: /var/log/ceph, owner: ceph, mode: 0750}
ports:
  - {port: 123, protocol: udp, unit: chrony.service, from: subnets}  # NTP, on controllers if there are several
  - {port: 3300, unit: "ceph-mon@.service", from: storage}      # Ceph monitor (msgr2), for all Ceph clients and daemons
  - {port: 6789, unit: "ceph-mon@.service", from: storage}           # Ceph monitor (msgr1)
  # the first free ports, eight per OSD; also for the manager and metadata servers
  - {port: 6800-7568, unit: "ceph-osd@.service", from: storage}  # OSDs, manager and MDS: the first free ports, eight for each disk
  - {port: 7480, unit: "ceph-radosgw@.service"}                      # S3 over TLS
  - {port: 9283, unit: "ceph-mgr@.service", from: pods}        # Prometheus metrics of Ceph, without TLS or authentication
sysctl:
  fs.aio-max-nr: 1048576
  kernel.pid_max: 4194304
files:
  # OSDs notify the monitor when the host shuts down, so it must stop after them.
  - path: /usr/lib/systemd/system/ceph-osd@.service.d/50-order.conf
    content: |
      [Unit]
      After=ceph-mon@%H.service
  # udev resets a disk's group whenever a writer closes it. Keep OSD disks owned by Ceph.
  - path: /usr/lib/udev/rules.d/61-roost-ceph.rules
    content: |
      SUBSYSTEM=="block", ENV{ID_FS_TYPE}=="ceph_bluestore", GROUP="ceph", MODE="0660"
units:
  # roostd writes its own units for the instances that the host should run.
  disable:
    - ceph-crash.service
    - ceph-mds.target
    - ceph-mgr.target
    - ceph-mon.target
    - ceph-osd.target
    - ceph-radosgw.target
    - ceph.target
    - rbdmap.service
    - nvmefc-boot-connections.service
    - nvmf-autoconnect.service
    - smartmontools.service
  # No volume manager: disks are used directly (ceph-volume raw). The monitor is never named after the host. The
  # gateway's legacy init script finds nothing to start at every boot.
  mask:
    - blk-availability.service
    - ceph-mon.service
    - lvm2-lvmpolld.socket
    - lvm2-monitor.service
    - radosgw.service
    - xfs_healer_start.service    # of Debian 14; it runs with CAP_SYS_ADMIN, and OSDs do not use XFS
gates:
  - {name: ceph, kind: component}

# Attaches Ceph volumes for service groups and pods. The recipe must also have the package ceph-common.
programs:
  - {name: volumed, package: ./appliance/volumed, target: /usr/bin/volumed}
units:
  define:
    # This unit does nothing at start. At shutdown it releases volumes while Ceph is still running: the kubelet and the
    # driver stop before it; Ceph, the network and the FUSE clients of volumes stop after it.
    volumes.service: |
      [Unit]
      Description=Volumes on Ceph
      Before=kubelet.service
      After=network.target
      [Service]
      Type=oneshot
      RemainAfterExit=yes
      ExecStart=/usr/bin/true
      ExecStop=/usr/bin/volumed release -pods=/sys/fs/cgroup/kubepods.slice
      TimeoutStopSec=60
    # The daemon starts it for roost volume repair. A failure is the volume's, and must not fail the host's health gate.
    volume-repair.service: |
      [Unit]
      Description=Repair of a volume
      Wants=volumes.service
      After=volumes.service
      StartLimitIntervalSec=0
      [Service]
      Type=oneshot
      ExecStart=-/usr/bin/volumed repair
      NoNewPrivileges=yes
files:
  - path: /usr/lib/modules-load.d/rbd.conf
    content: |
      rbd
  - path: /usr/lib/systemd/system/ceph-mon@.service.d/50-volumes.conf
    content: |
      [Unit]
      Before=volumes.service
  - path: /usr/lib/systemd/system/ceph-osd@.service.d/50-volumes.conf
    content: |
      [Unit]
      Before=volumes.service
  - path: /usr/lib/systemd/system/ceph-mds@.service.d/50-volumes.conf
    content: |
      [Unit]
      Before=volumes.service

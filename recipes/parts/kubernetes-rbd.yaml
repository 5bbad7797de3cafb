# Ceph volumes for pods: our CSI driver for RBD and CephFS, and the standard sidecars that provision and resize
# volumes. roostd starts them if the site configuration enables both Kubernetes and Ceph.
component: {name: kubernetes-rbd, of: csi}
packages:
  - ceph-common
  - e2fsprogs
  - xfsprogs
# For shared volumes on hosts whose kernel has no CephFS client, such as containers.
recommends: [ceph-fuse]
programs:
  - {name: volumed, package: ./appliance/volumed, target: /usr/bin/volumed}
  - name: csi
    modules:
      - {path: github.com/kubernetes-csi/external-provisioner/v6, version: v6.3.0}
      - {path: github.com/kubernetes-csi/external-resizer/v2, version: v2.2.0}
    commands:
      - github.com/kubernetes-csi/external-provisioner/v6/cmd/csi-provisioner
      - github.com/kubernetes-csi/external-resizer/v2/cmd/csi-resizer
    target: /usr/bin/csi
units:
  define:
    # This unit does nothing at start. At shutdown it releases volumes while Ceph is still running: the kubelet and the
    # driver stop before it; Ceph, the network and the FUSE clients of volumes stop after it.
    volumes.service: |
      [Unit]
      Description=Volumes of pods
      Before=kubelet.service
      After=network.target
      [Service]
      Type=oneshot
      RemainAfterExit=yes
      ExecStart=/usr/bin/true
      ExecStop=/usr/bin/volumed release -pods=/sys/fs/cgroup/kubepods.slice
      TimeoutStopSec=60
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

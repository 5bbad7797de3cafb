# Ceph volumes for pods: our CSI driver for RBD and CephFS, and the standard sidecars that provision and resize
# volumes. roostd starts them if the site configuration enables both Kubernetes and Ceph.
include: [volumes.yaml]
component: {name: kubernetes-rbd, of: csi}
optionalIncludes: [kubernetes-snapshots.yaml]
packages:
  - ceph-common
  - e2fsprogs
  - xfsprogs
# For shared volumes on hosts whose kernel has no CephFS client, such as containers.
recommends: [ceph-fuse]
programs:
  - name: csi
    modules:
      - {path: github.com/kubernetes-csi/external-provisioner/v6, version: v6.3.0}
      - {path: github.com/kubernetes-csi/external-resizer/v2, version: v2.2.0}
    commands:
      - github.com/kubernetes-csi/external-provisioner/v6/cmd/csi-provisioner
      - github.com/kubernetes-csi/external-resizer/v2/cmd/csi-resizer
    target: /usr/bin/csi

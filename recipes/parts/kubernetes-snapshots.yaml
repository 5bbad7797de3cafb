# Snapshots of Ceph volumes, for kubernetes-rbd.yaml: the standard sidecar and controller. They cannot share a binary,
# because they register the same flags. Neither imports the provisioner; it selects the versions of their dependencies,
# so that those are compiled once for all sidecars.
component: {name: kubernetes-snapshots, of: csi-snapshotter}
programs:
  - name: csi-snapshotter
    modules:
      - {path: github.com/kubernetes-csi/external-snapshotter/v8, version: v8.6.0}
      - {path: github.com/kubernetes-csi/external-snapshotter/client/v8, version: v8.6.0}
      - {path: github.com/kubernetes-csi/external-provisioner/v6, version: v6.3.0}
    package: github.com/kubernetes-csi/external-snapshotter/v8/cmd/csi-snapshotter
    stamps: {main.version: v8.6.0}
    target: /usr/bin/csi-snapshotter
  - name: snapshot-controller
    modules:
      - {path: github.com/kubernetes-csi/external-snapshotter/v8, version: v8.6.0}
      - {path: github.com/kubernetes-csi/external-snapshotter/client/v8, version: v8.6.0}
      - {path: github.com/kubernetes-csi/external-provisioner/v6, version: v6.3.0}
    package: github.com/kubernetes-csi/external-snapshotter/v8/cmd/snapshot-controller
    stamps: {main.version: v8.6.0}
    target: /usr/bin/snapshot-controller

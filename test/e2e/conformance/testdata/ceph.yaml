# The capabilities that the class ceph declares to the external storage tests.
StorageClass: {FromExistingClassName: ceph}
SnapshotClass: {FromExistingClassName: ceph}
DriverInfo:
  Name: rbd.roost.local
  SupportedSizeRange: {Min: 512Mi}
  SupportedFsType: {ext4: {}, xfs: {}}
  SupportedMountOption: {noatime: {}}
  Capabilities: {persistence: true, block: true, fsGroup: true, exec: true, multipods: true, readWriteOncePod: true,
    controllerExpansion: true, nodeExpansion: true, onlineExpansion: true, offlineExpansion: true,
    snapshotDataSource: true, pvcDataSource: true, capReadOnlyMany: true}

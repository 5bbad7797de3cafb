# The capabilities that the class ceph-files declares to the external storage tests.
StorageClass: {FromExistingClassName: ceph-files}
SnapshotClass: {FromExistingClassName: ceph}
DriverInfo:
  Name: rbd.roost.local
  SupportedSizeRange: {Min: 512Mi}
  Capabilities: {persistence: true, fsGroup: true, exec: true, multipods: true, readWriteOncePod: true, RWX: true,
    controllerExpansion: true, onlineExpansion: true, offlineExpansion: true,
    snapshotDataSource: true, pvcDataSource: true, capReadOnlyMany: true}

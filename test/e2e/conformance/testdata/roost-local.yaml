# The capabilities that the class roost-local declares to the external storage tests.
StorageClass: {FromExistingClassName: roost-local}
DriverInfo:
  Name: local.roost.local
  SupportedSizeRange: {Min: 32Mi}
  SupportedFsType: {ext4: {}}
  SupportedMountOption: {noatime: {}}
  TopologyKeys: [roost/host]
  Capabilities: {persistence: true, block: true, fsGroup: true, exec: true, multipods: true, readWriteOncePod: true,
    controllerExpansion: true, nodeExpansion: true, onlineExpansion: true, offlineExpansion: true,
    singleNodeVolume: true, topology: true, capacity: true}

# ReadWriteMany volumes, if the site has CephFS.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: ceph-files}
provisioner: rbd.roost.local
parameters: {pool: cephfs.data, csi.storage.k8s.io/fstype: ceph}
reclaimPolicy: Delete
allowVolumeExpansion: true
volumeBindingMode: Immediate
mountOptions: [recover_session=clean]    # a blocklisted client reconnects without a remount

# RBD volumes, if the site runs Ceph.
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: rbd.roost.local}
spec:
  attachRequired: false       # the RBD exclusive lock determines which host writes
  podInfoOnMount: false
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent]
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: ceph, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: rbd.roost.local
parameters: {pool: "{{pool}}", csi.storage.k8s.io/fstype: ext4}
reclaimPolicy: Delete
allowVolumeExpansion: true
volumeBindingMode: Immediate
mountOptions: [discard]       # deleted files free their space in Ceph
---
# The provisioner and the resizer.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "roost:volumes"}
rules:
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, update, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch, update]}
  - {apiGroups: [""], resources: [persistentvolumeclaims/status], verbs: [update, patch]}
  - {apiGroups: [""], resources: [nodes, pods], verbs: [get, list, watch]}
  - {apiGroups: [""], resources: [events], verbs: [list, watch, create, update, patch]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses, csinodes, volumeattachments, volumeattributesclasses], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "roost:volumes"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "roost:volumes"}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: "roost:volumes"}]
---
# Leader election, for sites with several controllers.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: "roost:volumes", namespace: kube-system}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, list, watch, create, update, patch, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: "roost:volumes", namespace: kube-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: "roost:volumes"}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: "roost:volumes"}]

# Snapshots of Ceph volumes. One class serves RBD and CephFS, because both have the same driver.
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata: {name: ceph, annotations: {snapshot.storage.kubernetes.io/is-default-class: "true"}}
driver: rbd.roost.local
deletionPolicy: Delete
---
# The provisioner, the snapshotter and the snapshot controller, in addition to the role roost:volumes.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "roost:snapshots"}
rules:
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotclasses], verbs: [get, list, watch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents], verbs: [get, list, watch, create, update, patch, delete]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots], verbs: [get, list, watch, update, patch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots/status, volumesnapshotcontents/status], verbs: [update, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "roost:snapshots"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "roost:snapshots"}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: "roost:volumes"}]
---
# Users have the same access to snapshots as to claims.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "roost:snapshots:view", labels: {rbac.authorization.k8s.io/aggregate-to-view: "true"}}
rules:
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "roost:snapshots:edit", labels: {rbac.authorization.k8s.io/aggregate-to-edit: "true"}}
rules:
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots], verbs: [create, update, patch, delete, deletecollection]}

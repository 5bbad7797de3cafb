# RBAC for Roost's own users. That for operators is in accounts.go.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "roost:apiserver"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:kubelet-api-admin"}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: "roost:apiserver"}]
---
# The network policy enforcer on each node.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "roost:policy"}
rules:
  - {apiGroups: [""], resources: [pods, namespaces], verbs: [list, watch]}
  - {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "roost:policy"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "roost:policy"}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: "roost:policy"}]
---
# The active controller, for backups of data.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "roost:backup"}
rules:
  - {apiGroups: [""], resources: [persistentvolumes, persistentvolumeclaims], verbs: [get, list, create, patch]}
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [delete]} # to move a local one to another host
  - {apiGroups: [""], resources: [pods, nodes], verbs: [list]}
  - {apiGroups: [""], resources: [namespaces], verbs: [get]}
  # To report lost snapshots.
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots, volumesnapshotcontents], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "roost:backup"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "roost:backup"}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: "roost:backup"}]

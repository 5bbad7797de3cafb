# A release that declares Kubernetes 1.47, by the version of e2fsprogs. A site must refuse it, so it needs none of the programs.
include: ["roost:edge.yaml"]
name: kubernetes-ceph
version: 3.0.0
component: {name: kubernetes, of: e2fsprogs}

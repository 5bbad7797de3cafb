# PostgreSQL as a service group, on a host whose pods can run it too.
include: [postgres.yaml, "roost:parts/kubernetes.yaml", "roost:parts/kubernetes-rbd.yaml"]
name: kubernetes-postgres
version: 1.0.0

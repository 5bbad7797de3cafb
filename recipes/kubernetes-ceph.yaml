# A Kubernetes node whose pods have volumes on the site's Ceph.
include:
  - edge.yaml
  - parts/ceph.yaml
  - parts/kubernetes.yaml
  - parts/kubernetes-rbd.yaml
name: kubernetes-ceph
version: 0.1.0
description: the edge node with Kubernetes 1.37 and Ceph 18.2 for persistent volumes
needs: {memory: 4GiB}
update: {gateSeconds: 300}

# The shipped recipe with the ingress controller.
include: ["roost:kubernetes-ceph.yaml", "roost:parts/kubernetes-ingress.yaml"]
name: kubernetes-ceph-ingress
version: 1.0.0

# A release after the shipped one, on the same kernel.
include: ["roost:kubernetes.yaml"]
name: kubernetes
version: 2.0.0

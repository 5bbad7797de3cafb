# The shipped edge with vfio, the IOMMU and a login for root.
include: ["roost:edge.yaml", "roost:parts/dpdk.yaml", root-login.yaml]
name: edge
version: 1.0.0

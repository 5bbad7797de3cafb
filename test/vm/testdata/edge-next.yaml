# A good release after release 2.
include: ["roost:edge.yaml"]
name: edge
version: 2.1.0

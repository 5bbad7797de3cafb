# The shipped edge, with a login for root.
include: ["roost:edge.yaml", root-login.yaml]
name: edge
version: 1.0.0

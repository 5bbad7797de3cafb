# The edge with service groups, and a login for root.
include: [edge-services.yaml, root-login.yaml]
name: edge
version: 1.0.0

# The shipped edge with a login for root. Its state partition may be small, so that a conversion is quick.
include: ["roost:edge.yaml", root-login.yaml]
name: edge
version: 1.0.0
slot: {state: 512MiB}
update: {tries: 2, gateSeconds: 600}    # an emulated machine on a busy computer

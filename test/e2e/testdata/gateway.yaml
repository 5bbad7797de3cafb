# Another recipe with the packages of release 2. The loader sorts its name behind edge, and its version is lower.
include: ["roost:edge.yaml"]
name: gateway
version: 0.5.0
packages: [less]
update: {tries: 2, gateSeconds: 600}    # an emulated machine on a busy computer

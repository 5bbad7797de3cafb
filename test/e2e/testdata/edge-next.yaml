# A good release after release 2.
include: ["roost:edge.yaml"]
name: edge
version: 2.1.0
update: {tries: 2, gateSeconds: 600}    # an emulated machine on a busy computer

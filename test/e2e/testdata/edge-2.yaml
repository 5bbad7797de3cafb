# Release 2: one package more, one file changed.
include: ["roost:edge.yaml"]
name: edge
version: 2.0.0
packages: [less]
update: {tries: 2, gateSeconds: 600}    # an emulated machine on a busy computer
files:
  - {path: /etc/motd, content: "This host runs release 2.\n"}

# Release 3 boots, but ssh does not start: its health gate fails.
include: [edge-2.yaml]
name: edge
version: 3.0.0
update: {tries: 2, gateSeconds: 90}    # it will not get better
units:
  define:
    ssh.service.d/50-broken.conf: "[Service]\nExecStartPre=/bin/false\nRestart=no\n"

# It boots, but a health gate fails.
include: [ceph-20.yaml]
name: ceph
version: 2.0.0
update: {tries: 2, gateSeconds: 90}    # it will not get better
units:
  define:
    ssh.service.d/50-broken.conf: "[Service]\nExecStartPre=/bin/false\nRestart=no\n"

# Release 4 panics when it has almost started.
include: [edge-2.yaml]
name: edge
version: 4.0.0
units:
  enable: [crash.service]
  define:
    crash.service: |
      [Unit]
      After=basic.target
      [Service]
      ExecStart=/bin/sh -c 'echo c > /proc/sysrq-trigger'
      [Install]
      WantedBy=multi-user.target

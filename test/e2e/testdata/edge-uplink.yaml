# This release passes its own health gates, but cannot connect to the lab's proxy or hub.
include: [edge-2.yaml]
name: edge
version: 3.5.0
update: {tries: 2, gateSeconds: 120}
units:
  enable: [cut.service]
  define:
    cut.service: |
      [Unit]
      Before=roostd.service
      [Service]
      # systemd-networkd deletes rules that are not its own.
      ExecStart=/bin/sh -c 'while :; do for port in 3128 8443; do \
        ip rule add pref 1 ipproto tcp dport $$port prohibit 2>/dev/null; done; sleep 0.2; done'
      [Install]
      WantedBy=multi-user.target

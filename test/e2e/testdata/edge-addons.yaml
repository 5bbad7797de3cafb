# Release 2 with a fatal kernel add-on. It prints its kernel command line on the console, and has a login for root.
include: [edge-2.yaml, root-login.yaml]
name: edge
version: 2.1.0
kernel:
  addons:
    - {name: fatal, arguments: [module_blacklist=dm_verity]}
units:
  enable: [cmdline.service]
  define:
    cmdline.service: |
      [Unit]
      DefaultDependencies=no
      ConditionVirtualization=!container
      [Service]
      ExecStart=/bin/sh -c 'echo "<2>cmdline: $(cat /proc/cmdline)" >/dev/kmsg'
      [Install]
      WantedBy=sysinit.target

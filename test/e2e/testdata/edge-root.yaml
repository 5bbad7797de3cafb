# The shipped edge, in which the keys of admin also log root in: a test puts faults into its kernel.
include: ["roost:edge.yaml"]
name: edge
version: 1.0.0
files:
  - path: /etc/ssh/sshd_config.d/10-test.conf
    content: |
      PermitRootLogin prohibit-password
      AuthorizedKeysFile /etc/ssh/authorized_keys.d/admin

# The SSH keys of admin also log root in, so that a test can inspect a virtual machine and inject faults.
files:
  - path: /etc/ssh/sshd_config.d/10-test.conf
    content: |
      PermitRootLogin prohibit-password
      AuthorizedKeysFile /etc/ssh/authorized_keys.d/admin

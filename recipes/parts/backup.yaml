# The program that copies data for the setting backup.data. Controllers need it.
programs:
  - {name: backupd, package: ./appliance/backupd, target: /usr/bin/backupd}

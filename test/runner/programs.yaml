# Debian's programs that tests run, but that must not be installed: most would start as services, open to the network.
# The runner unpacks each set into out/programs/NAME, with the dependencies that this computer is missing.
#
#   packages  Debian packages
#   remove    patterns of large files that no test needs
8021x: {packages: [hostapd, wpasupplicant]}
bmc: {packages: [openipmi, redfishtool, python3-sushy]}
guest-kernel: {packages: [linux-image-cloud-amd64], remove: [usr/share]} # for libguestfs, if this computer has none
glewlwyd: # its pages link to the files of the libjs and font packages
  packages: [glewlwyd, glewlwyd-common, libjs-jquery, libjs-bootstrap4, libjs-popper.js, fonts-fork-awesome,
             dbconfig-no-thanks]
monitoring: {packages: [prometheus, prometheus-alertmanager, snmp, snmptrapd], remove: [usr/bin/prometheus]}
nut: {packages: [nut-server, nut-snmp, snmpd]}
openvswitch: {packages: [openvswitch-switch, openvswitch-common]}
postgresql:
  packages: [postgresql]
  remove: [usr/lib/*/libLLVM*, usr/lib/*/libz3*, usr/lib/postgresql/*/lib/bitcode, usr/lib/postgresql/*/lib/llvmjit*]
proxies: {packages: [haproxy, nginx, squid-openssl, pgbouncer]}
registry: {packages: [docker-registry]}
samba: {packages: [samba], remove: [usr/lib/python3, usr/share]}
servers: {packages: [rsyslog, rsyslog-openssl, tinyproxy-bin]}
smartmontools: {packages: [smartmontools]}
softhsm: {packages: [softhsm2, libsofthsm2, opensc, opensc-pkcs11]}
sshd: {packages: [openssh-server, busybox]}

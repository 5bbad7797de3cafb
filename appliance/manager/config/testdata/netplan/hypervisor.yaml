# The bridge has the MAC address of its NIC, and so its lease.
network:
  version: 2
  ethernets:
    eno1: {dhcp4: no}
  bridges:
    br0:
      interfaces: [eno1]
      macaddress: 52:54:00:12:34:56
      dhcp4: yes
      dhcp4-overrides: {use-domains: true}
      parameters: {stp: false, forward-delay: 0}

# One NIC with DHCP, as an installer writes it for netplan.
network:
  version: 2
  renderer: networkd
  ethernets:
    eno1:
      dhcp4: yes

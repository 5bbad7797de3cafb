# A bridge on a bond, as on a hypervisor, and another on a VLAN.
network:
  ethernets: {eno1: {}, eno2: {}}
  bonds:
    bond0: {interfaces: [eno1, eno2], parameters: {mode: 802.3ad}}
  vlans:
    bond0.30: {id: 30, link: bond0}
  bridges:
    vmbr0:
      interfaces: [bond0]
      mtu: 9000
      addresses: [10.77.0.2/24]
      parameters: {stp: true, forward-delay: 4}
    vmbr30: {interfaces: [bond0.30], mtu: 1500}

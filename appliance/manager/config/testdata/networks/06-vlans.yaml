# A trunk on one NIC, with a VLAN inside another.
network:
  ethernets:
    trunk: {match: {name: "enp*s0"}, mtu: 9000}
  vlans:
    office: {id: 10, link: trunk, mtu: 1500, addresses: [10.10.0.2/24]}
    carrier: {id: 20, link: trunk}
    carrier.7: {id: 7, link: carrier, dhcp6: true}

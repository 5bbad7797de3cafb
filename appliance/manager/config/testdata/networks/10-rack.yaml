# A rack with two bonds and four VLANs. The scenario rack boots it.
network:
  ethernets:
    front0: {match: {path: "0000:00:03.0"}}
    front1: {match: {path: "0000:00:05.0", driver: virtio_net}}
    enp0s6: {}
    back1: {match: {name: "enp*s7"}}
  bonds:
    bond0:
      interfaces: [front0, front1]
      parameters: {mode: 802.3ad, lacp-rate: fast, transmit-hash-policy: layer3+4}
    bond1:
      interfaces: [enp0s6, back1]
      parameters: {mode: active-backup, primary: enp0s6}
      mtu: 9000
  subnets:
    boot:
      roles: [provisioning]
      link: bond0
      cidr: 10.77.0.0/24
      pool: 10.77.0.2-10.77.0.9
      range: 10.77.0.128-10.77.0.254
      controllers-only: true
    mgmt:
      roles: [management]
      link: bond0
      vlan: 10
      cidr: 10.77.10.0/24
      pool: 10.77.10.2-10.77.10.99
      routes: [{to: 192.0.2.0/24, via: 10.77.10.1, metric: 50}]
    public:
      roles: [external]
      link: bond0
      vlan: 20
      cidr: 10.77.20.0/24
      pool: 10.77.20.2-10.77.20.99
      gateway: 10.77.20.1
    pods: {roles: [cluster], link: bond1, vlan: 30, cidr: 10.77.30.0/24, pool: 10.77.30.2-10.77.30.99}
    ceph: {roles: [storage], link: bond1, vlan: 40, mtu: 9000, cidr: "fd00:40::/64", pool: "fd00:40::2-fd00:40::ff"}

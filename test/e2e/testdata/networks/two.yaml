# The network section for containers whose second NIC is on the lab's second switch.
network:
  ethernets: {eth0: {}, eth1: {}}
  subnets:
    first:
      roles: [management, provisioning]
      link: eth0
      cidr: 10.77.0.0/24
      pool: 10.77.0.2-10.77.0.19
      range: 10.77.0.128-10.77.0.254
    second: {link: eth1, cidr: 10.78.0.0/24, pool: 10.78.0.2-10.78.0.19}

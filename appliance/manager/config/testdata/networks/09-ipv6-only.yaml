# One IPv6 subnet for everything.
network:
  ethernets: {eno1: {}}
  subnets:
    main:
      roles: [management]
      link: eno1
      cidr: fd00:77::/64
      pool: fd00:77::1-fd00:77::ff
      gateway: fd00:77::1

# Static IPv4 and IPv6, each with a gateway.
searchDomains: [harbor.example]
network:
  ethernets:
    lan:
      match: {driver: igc}
      addresses: [10.77.0.2/24, "2001:db8::2/64"]
      gateway4: 10.77.0.1
      gateway6: fe80::1
      nameservers: {addresses: [10.77.0.53], search: [lan.example]}

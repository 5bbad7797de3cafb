# Point-to-point links to two routers, and an address that depends on neither.
network:
  ethernets:
    eno1: {addresses: [10.0.1.1/31], routes: [{to: default, via: 10.0.1.0, metric: 10}]}
    eno2: {addresses: [10.0.2.1/31], routes: [{to: default, via: 10.0.2.0, metric: 20}]}
  dummy-devices:
    dummy0: {addresses: [10.255.0.2/32]}

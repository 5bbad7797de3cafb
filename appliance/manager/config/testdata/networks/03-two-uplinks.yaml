# Fiber is preferred to a router with a mobile connection.
network:
  ethernets:
    eno1:
      addresses: [192.0.2.10/24]
      routes: [{to: default, via: 192.0.2.1, metric: 100}]
    eno2:
      optional: true
      dhcp4: true
      dhcp4-overrides: {route-metric: 700, use-dns: false}

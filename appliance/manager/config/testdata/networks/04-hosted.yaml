# A rented server whose gateway is outside its subnet, with further static routes.
network:
  ethernets:
    wan:
      match: {macaddress: "52:54:00:AB:00:01"}
      addresses: [198.51.100.7/32]
      routes:
        - {to: 0.0.0.0/0, via: 203.0.113.1, on-link: true}
        - {to: 198.51.100.64/26}

# A rented server whose router is outside its subnet.
network:
  version: 2
  ethernets:
    enp2s0:
      addresses: [198.51.100.7/32]
      link-local: []
      tcp-segmentation-offload: no
      wakeonlan: yes
      routes:
        - {to: 198.51.100.1/32, scope: link}
        - {to: default, via: 198.51.100.1, on-link: true}

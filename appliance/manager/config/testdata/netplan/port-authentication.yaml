# 802.1X is excluded.
network:
  ethernets:
    eno1:
      dhcp4: true
      auth: {key-management: 802.1x, method: peap, identity: host}

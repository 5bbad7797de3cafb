# 802.1X with an NT hash.
network:
  version: 2
  ethernets:
    eno1:
      dhcp4: true
      auth: {key-management: 802.1x, method: ttls, identity: host, password: "hash:8846f7eaee8fb117ad06bdd830b7586c"}

# Two switches without LACP.
network:
  ethernets: {eno1: {}, eno2: {}}
  bonds:
    bond0:
      interfaces: [eno1, eno2]
      parameters: {mode: active-backup, primary: eno1, up-delay: 500}
      dhcp4: true

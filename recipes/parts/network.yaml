# Networking with systemd-networkd, DNS with systemd-resolved, and remote access with ssh.
packages:
  - systemd-resolved
  - iproute2
  - iputils-ping
  - ethtool
  - nftables
  - openssh-server
units:
  enable:
    - systemd-networkd.service
    - systemd-resolved.service
    - ssh.service
  mask: [systemd-networkd-wait-online.service]
files:
  # Unless roostd configures otherwise, every wired interface uses DHCP. The client ID is the MAC address, as in the
  # initrd, so that both get the same lease.
  - path: /usr/lib/systemd/network/90-roost-default.network
    content: |
      [Match]
      Type=ether
      Kind=!*
      [Network]
      DHCP=ipv4
      LLDP=yes
      [DHCPv4]
      ClientIdentifier=mac
  # Resolve names only through name servers: no multicast queries or announcements.
  - path: /usr/lib/systemd/resolved.conf.d/50-roost.conf
    content: |
      [Resolve]
      LLMNR=no
  - path: /usr/lib/sysusers.d/roost-admin.conf
    content: |
      u admin 1000 "Operator" /var/home/admin /bin/bash
  - path: /usr/lib/tmpfiles.d/roost-admin.conf
    content: |
      d /var/home 0755 root root -
      d /var/home/admin 0700 admin admin -
  # A machine in discovery has no host key yet, and no user who could log in.
  - path: /usr/lib/systemd/system/ssh.service.d/50-roost.conf
    content: |
      [Unit]
      ConditionPathExists=/var/lib/roost/identity/ssh_host_ed25519_key
  # Forwarding would reach the site's networks and the host's local services without a role or an audit record, which
  # roost site forward has. Some versions of OpenSSH apply DisableForwarding only to ports, so each kind is listed.
  - path: /etc/ssh/sshd_config.d/50-roost.conf
    content: |
      PasswordAuthentication no
      KbdInteractiveAuthentication no
      PermitRootLogin no
      AllowTcpForwarding no
      AllowStreamLocalForwarding no
      AllowAgentForwarding no
      X11Forwarding no
      PermitTunnel no
      HostKey /var/lib/roost/identity/ssh_host_ed25519_key
      AuthorizedKeysFile /etc/ssh/authorized_keys.d/%u
ports:
  - {port: 22, unit: ssh.service, from: management}                         # SSH
  - {port: 53, unit: systemd-resolved.service, local: true}                 # DNS stub resolver
  - {port: 53, protocol: udp, unit: systemd-resolved.service, local: true}  # DNS stub resolver
  - {port: 68, protocol: udp, unit: systemd-networkd.service}               # DHCP replies
  - {port: 546, protocol: udp, unit: systemd-networkd.service}              # DHCPv6 replies
gates:
  - {name: ssh, kind: unit, unit: ssh.service}

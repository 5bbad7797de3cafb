# User and group IDs that are the same in every image. Files on disks are owned by ID, so an ID here must never change
# or be reused. Debian fixes those below 100. 200-699 are ours (no Debian tool allocates from there); 700-899 are for
# locks, which record the IDs of accounts that are not listed here; 60000-65533 repeat Debian's global allocations.
# A home and a shell apply only if a recipe creates the user; a package chooses its own.
users:
  # systemd and friends
  - {name: systemd-network, uid: 200, home: /}
  - {name: systemd-resolve, uid: 201, home: /}
  - {name: systemd-timesync, uid: 202, home: /}
  - {name: systemd-coredump, uid: 203, home: /}
  - {name: systemd-oom, uid: 204, home: /}
  - {name: systemd-journal-remote, uid: 205, home: /}
  - {name: systemd-journal-upload, uid: 206, home: /}
  - {name: messagebus, uid: 207, home: /nonexistent}
  - {name: sshd, uid: 208, gid: 65534, group: nogroup, home: /run/sshd}
  - {name: polkitd, uid: 209, home: /}
  - {name: uuidd, uid: 210, home: /run/uuidd}
  - {name: tss, uid: 211, home: /var/lib/tpm}
  - {name: _chrony, uid: 212, home: /var/lib/chrony}
  - {name: dnsmasq, uid: 213, home: /var/lib/misc}
  - {name: tcpdump, uid: 214}
  - {name: _rpc, uid: 215, home: /run/rpcbind}
  - {name: statd, uid: 216, gid: 65534, group: nogroup, home: /var/lib/nfs}
  - {name: _lldpd, uid: 217, home: /run/lldpd}
  - {name: dhcpcd, uid: 218, gid: 65534, group: nogroup, home: /usr/lib/dhcpcd}
  - {name: ntpsec, uid: 219}
  - {name: haproxy, uid: 220, home: /var/lib/haproxy}
  - {name: keepalived_script, uid: 221, home: /var/lib/keepalived}
  - {name: nut, uid: 222, home: /var/lib/nut}
  # roost
  - {name: roost, uid: 300, home: /var/lib/roost}
  # Kubernetes
  - {name: etcd, uid: 400, home: /var/lib/etcd/}
  - {name: kubernetes, uid: 402}
  # Ceph
  - {name: ceph, uid: 64045, home: /var/lib/ceph, shell: /usr/sbin/nologin}
  - {name: cephadm, uid: 401, home: /home/cephadm, shell: /bin/bash}
  # OpenStack and its dependencies
  - {name: keystone, uid: 500, home: /var/lib/keystone}
  - {name: placement, uid: 501, home: /var/lib/placement}
  - {name: neutron, uid: 502, home: /var/lib/neutron}
  - {name: horizon, uid: 503, home: /usr/share/openstack-dashboard}
  - {name: heat, uid: 504, home: /var/lib/heat}
  - {name: octavia, uid: 505, home: /var/lib/octavia}
  - {name: barbican, uid: 506, home: /var/lib/barbican}
  - {name: ironic, uid: 507, home: /var/lib/ironic}
  - {name: manila, uid: 508, home: /var/lib/manila}
  - {name: designate, uid: 509, home: /var/lib/designate}
  - {name: magnum, uid: 510, home: /var/lib/magnum}
  - {name: nova, uid: 64060, home: /var/lib/nova}
  - {name: cinder, uid: 64061, home: /var/lib/cinder}
  - {name: glance, uid: 64062, home: /var/lib/glance}
  - {name: mysql, uid: 520, home: /nonexistent, shell: /bin/false}
  - {name: rabbitmq, uid: 521, home: /var/lib/rabbitmq}
  - {name: epmd, uid: 522, home: /run/epmd}
  - {name: memcache, uid: 523}
  - {name: openvswitch, uid: 524, home: /nonexistent}
  - {name: libvirt-qemu, uid: 64055, gid: 603, group: kvm, home: /var/lib/libvirt}
  - {name: libvirt-dnsmasq, uid: 525, home: /var/lib/libvirt/dnsmasq}
  - {name: swtpm, uid: 526, home: /var/lib/swtpm}
  - {name: postgres, uid: 527, home: /var/lib/postgresql, shell: /bin/bash}
groups:
  - {name: systemd-journal, gid: 600}
  - {name: input, gid: 601}
  - {name: sgx, gid: 602}
  - {name: kvm, gid: 603}
  - {name: render, gid: 604}
  - {name: clock, gid: 605}
  - {name: empower, gid: 606}
  - {name: crontab, gid: 607}
  - {name: netdev, gid: 608}
  - {name: _ssh, gid: 609}
  - {name: ssl-cert, gid: 610}
  - {name: rdma, gid: 611}
  - {name: libvirt, gid: 612}
  - {name: ops, gid: 613}
  - {name: mlocate, gid: 614}
  - {name: hugetlbfs, gid: 615}

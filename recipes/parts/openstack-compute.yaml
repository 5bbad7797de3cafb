# The OpenStack 2025.1 compute services: nova-compute, libvirt, QEMU, and OVN's host agent. libvirt keeps run-time
# state under /etc, which symlinks redirect to /var. Open vSwitch's database is recreated at every boot.
include: [openstack.yaml]
component: {name: openstack-compute, of: nova-compute-kvm}
packages:
  - haproxy             # proxies VMs to the metadata service, one per network
  - neutron-ovn-metadata-agent
  - nova-compute-kvm
  - ovmf
  - ovn-host
  - qemu-block-extra    # disks on Ceph
remove:
  # roostd writes minimal ones.
  - /etc/libvirt/qemu.conf
  - /etc/neutron/dhcp_agent.ini
  - /etc/neutron/l3_agent.ini
  - /etc/neutron/neutron.conf
  - /etc/neutron/neutron_ovn_metadata_agent.ini
  - /etc/neutron/plugins/ml2/*.ini
  - /etc/nova/nova-compute.conf
  - /etc/nova/nova.conf
  # This becomes a link to /var. That also removes libvirt's default network, which would be the build's and would
  # create an unwanted bridge.
  - /etc/libvirt/qemu
  - /etc/openvswitch
  # Emulators for other CPU architectures, and firmware that trusts a publicly known key.
  - /usr/bin/qemu-system-i386
  - /usr/bin/qemu-system-x86_64-microvm
  - /usr/share/OVMF/*snakeoil*
  - /usr/share/ovmf/**
  - /usr/share/qemu/*.dtb
  - /usr/share/qemu/*.lid
  - /usr/share/qemu/OVMF.fd
  - /usr/share/qemu/QEMU,*
  - /usr/share/qemu/firmware/*snakeoil*
  - /usr/share/qemu/hppa-*
  - /usr/share/qemu/linux-user-*
  - /usr/share/qemu/npcm*
  - /usr/share/qemu/openbios-*
  - /usr/share/qemu/palcode-*
  - /usr/share/qemu/s390-*
  - /usr/share/qemu/slof.bin
  - /usr/share/qemu/trace-events-all
  - /usr/share/qemu/u-boot*
  - /usr/share/qemu/vof*
state:
  - {path: /var/lib/iscsi, mode: 0700}
  - {path: /var/lib/libvirt}
  - {path: /var/lib/libvirt/boot, mode: 0711}
  - {path: /var/lib/libvirt/images, mode: 0711}
  - {path: /var/lib/libvirt/qemu, owner: "libvirt-qemu:libvirt-qemu", mode: 0750}
  # Targets of the links in /etc/libvirt.
  - {path: /var/lib/libvirt/etc, mode: 0700}
  - {path: /var/lib/libvirt/etc/qemu, mode: 0700}
  - {path: /var/lib/libvirt/etc/secrets, mode: 0700}
  - {path: /var/lib/libvirt/etc/storage, mode: 0700}
  - {path: /var/lib/neutron, owner: neutron, mode: 0750}
  - {path: /var/lib/nova, owner: nova, mode: 0755}
  - {path: /var/lib/nova/instances, owner: nova, mode: 0711}
users:
  - {name: openvswitch}
ports:
  - {port: 5900-6078, unit: openstack-libvirt.service, local: true}     # the console of each VM
  - {port: 6079, unit: openstack-nova-novncproxy.service, local: true}  # noVNC backend
  - {port: 6081, protocol: udp, unit: openstack-ovs-switch.service}     # Geneve tunnels between hypervisors
sysctl:
  fs.aio-max-nr: 1048576
files:
  # VMs get a minute to shut down, and databases stop after them.
  - path: /usr/lib/systemd/system/reboot.target.d/60-openstack.conf
    content: |
      [Unit]
      JobTimeoutSec=5min
  # Open vSwitch's kernel datapath, its tunnels, and the devices behind VMs' NICs.
  - path: /usr/lib/modules-load.d/openstack.conf
    content: |
      openvswitch
      vport-geneve
      tun
      vhost_net
  - {path: /etc/libvirt/qemu, link: ../../var/lib/libvirt/etc/qemu}
  - {path: /etc/libvirt/secrets, link: ../../var/lib/libvirt/etc/secrets}
  - {path: /etc/libvirt/storage, link: ../../var/lib/libvirt/etc/storage}
  # External storage identifies the host by this, so it must be stable: the host's ID.
  - path: /etc/iscsi/initiatorname.iscsi
    mode: 0600
    template: |
      InitiatorName=iqn.1993-08.org.debian:01:{{id}}
units:
  # roostd starts the services in order once the host has a configuration.
  disable:
    - haproxy.service
    - libvirt-guests.service
    - libvirtd.service
    - neutron-ovn-metadata-agent.service
    - nova-compute.service
    - open-iscsi.service
    - openvswitch-switch.service
    - ovn-host.service
    - uuidd.socket
    - virtlogd.service
gates:
  - {name: openstack-compute, kind: component}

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
edits:
  # With disks in Ceph, an evacuation leaves the VM's directory behind, and the VM could not migrate back. A local disk
  # must not arrive there, because nova would recreate it from its image at the next start.
  - path: /usr/lib/python3/dist-packages/nova/virt/libvirt/driver.py
    old: |2
                  if os.path.exists(instance_dir):
                      raise exception.DestinationDiskExists(path=instance_dir)
    new: |2
                  if CONF.libvirt.images_type == 'rbd':
                      if is_block_migration:
                          raise exception.InvalidLocalStorage(
                              path=instance_dir, reason='this host has disks in Ceph')
                      shutil.rmtree(instance_dir, ignore_errors=True)
                  if os.path.exists(instance_dir):
                      raise exception.DestinationDiskExists(path=instance_dir)
  # Nova lists volumes as its database returns them, which depends on their IDs. With several buses, libvirt boots from
  # the first disk, and nova numbers SCSI disks in that order. Put the root volume first, and sort the others by name.
  - path: /usr/lib/python3/dist-packages/nova/block_device.py
    old: |2
          return (bdm for bdm in bdms if bdm.get('boot_index', -1) != 0 or
    new: |2
          bdms = sorted(bdms, key=lambda bdm: (
              bdm.get('boot_index') != 0, len(bdm['mount_device']), bdm['mount_device']))
          return (bdm for bdm in bdms if bdm.get('boot_index', -1) != 0 or
  # roostd binds the functions of SR-IOV ports. libvirt would move some to another vfio driver and back, against roostd.
  - path: /usr/lib/python3/dist-packages/nova/virt/libvirt/config.py
    old: dev.set("managed", "yes")
    new: dev.set("managed", "no")
  # Nova omits a port without a subnet from network_data.json, and cloud-init then configures no NIC for it. Such a port
  # is on a network with its own DHCP server.
  - path: /usr/lib/python3/dist-packages/nova/virt/netutils.py
    old: |2
              if not vif.get('network') or not vif['network'].get('subnets'):
    new: |2
              if vif.get('network') and not vif['network'].get('subnets'):
                  ifc_num += 1
                  net_num += 1
                  links.append(_get_eth_link(vif, ifc_num))
                  nets.append({'id': 'network%d' % net_num, 'type': 'ipv4_dhcp',
                               'link': links[-1]['id'],
                               'network_id': vif['network']['id']})
              if not vif.get('network') or not vif['network'].get('subnets'):
  # Nova deletes a VM's UEFI variables whenever it undefines the domain, as it does for each start and each snapshot of
  # a local disk (nova bug 1633447). Delete them and the TPM only with the VM, or when that has left this host. A
  # rebuild keeps them, because it reverts a local disk to its snapshot.
  - path: /usr/lib/python3/dist-packages/nova/virt/libvirt/guest.py
    old: "def delete_configuration(self):"
    new: "def delete_configuration(self, keep_nvram=True):"
  - path: /usr/lib/python3/dist-packages/nova/virt/libvirt/guest.py
    old: |2
                  flags |= libvirt.VIR_DOMAIN_UNDEFINE_NVRAM
    new: |2
                  flags |= (libvirt.VIR_DOMAIN_UNDEFINE_KEEP_NVRAM if keep_nvram
                            else libvirt.VIR_DOMAIN_UNDEFINE_NVRAM |
                            libvirt.VIR_DOMAIN_UNDEFINE_TPM)
  - path: /usr/lib/python3/dist-packages/nova/virt/libvirt/driver.py
    old: |2
          def _undefine_domain(self, instance):
              try:
                  guest = self._host.get_guest(instance)
                  try:
                      guest.delete_configuration()
    new: |2
          def _undefine_domain(self, instance, keep_nvram=False):
              try:
                  guest = self._host.get_guest(instance)
                  try:
                      guest.delete_configuration(keep_nvram)
  - path: /usr/lib/python3/dist-packages/nova/virt/libvirt/driver.py
    old: |2
                          context, instance, block_device_info)

              self._undefine_domain(instance)
    new: |2
                          context, instance, block_device_info)

              self._undefine_domain(instance, instance.host == CONF.host and (
                  not cleanup_instance_disks or
                  instance.task_state in task_states.rebuild_states))
  - path: /usr/lib/python3/dist-packages/nova/virt/libvirt/driver.py
    old: |2
                  filter_fn = lambda disk: disk.startswith(instance.uuid)
    new: |2
                  filter_fn = lambda disk: disk.startswith(instance.uuid) and not (
                      instance.task_state in task_states.rebuild_states and
                      disk.startswith(('_nvram', '_tpm'), len(instance.uuid)))
  # Nova's own TPM needs a key manager at each start, and rules out live migration, evacuation and rescue. The property
  # roost:tpm adds one whose state is stored like the UEFI variables.
  - path: /usr/lib/python3/dist-packages/nova/virt/libvirt/driver.py
    old: |2
              # Enable virtual tpm support if required in the flavor or image.
    new: |2
              if instance.metadata.get('roost:tpm') == '2.0':
                  return guest.add_device(vconfig.LibvirtConfigGuestVTPM(
                      hardware.VTPMConfig('2.0', 'tpm-crb'), None))
  - path: /usr/lib/python3/dist-packages/nova/virt/libvirt/config.py
    old: |2
              #         <encryption secret='$secret_uuid'/>
    new: |2
              if self.secret_uuid is None:
                  back.set("persistent_state", "yes")
                  dev.append(back)
                  return dev
  # For a resize or a cold migration, nova moves the state of any TPM away, but restores only that of its own.
  - path: /usr/lib/python3/dist-packages/nova/virt/libvirt/utils.py
    old: "if not os.path.exists(vtpm_dir):"
    new: "if not CONF.libvirt.swtpm_enabled or not os.path.exists(vtpm_dir):"
  # No backup has config drives, and nova creates one only with its VM. Create a missing one at each start, too.
  - path: /usr/lib/python3/dist-packages/nova/virt/libvirt/driver.py
    old: |2
              instance.device_metadata = self._build_device_metadata(context,
                                                                     instance)
              if configdrive.required_by(instance):
    new: |2
              if self.instance_exists(instance):
                  instance.device_metadata = self._build_device_metadata(
                      context, instance)
              if configdrive.required_by(instance):
  - path: /usr/lib/python3/dist-packages/nova/virt/libvirt/driver.py
    old: |2
              # NOTE(vish): This could generate the wrong device_format if we are
    new: |2
              self._create_configdrive(context, instance, InjectionInfo(
                  network_info=network_info, files=None, admin_pass=None))
              # NOTE(vish): This could generate the wrong device_format if we are
  # For a snapshot in Ceph, nova infers glance's pool from the VM's image. If that was deleted or is a file, nova would
  # suspend the VM and copy its disk.
  - path: /usr/lib/python3/dist-packages/nova/virt/libvirt/imagebackend.py
    old: |2
              if not parent_pool:
    new: |2
              parent_pool = parent_pool or 'glance'
              if not parent_pool:
  # Nova refuses a raw image with a hybrid MBR, which it accepts as qcow2 (nova bug 2091114). The host never reads the
  # partition table.
  - path: /usr/lib/python3/dist-packages/nova/virt/images.py
    old: |2
              inspector.safety_check()
    new: |2
              if str(inspector) != 'gpt':
                  inspector.safety_check()
  # For a local disk, it checks the cached image twice more. That is raw, whichever format it has in glance.
  - path: /usr/lib/python3/dist-packages/nova/virt/libvirt/imagebackend.py
    old: |2
                      inspector.safety_check()
    new: |2
                      if str(inspector) != 'gpt':
                          inspector.safety_check()
  - path: /usr/lib/python3/dist-packages/nova/virt/libvirt/utils.py
    old: |2
                      inspector.safety_check()
    new: |2
                      if str(inspector) != 'gpt':
                          inspector.safety_check()
  # Nova decodes a serial log as ASCII, and its API removes only the first byte of each escape sequence.
  - path: /usr/lib/python3/dist-packages/nova/compute/manager.py
    old: |2
              return output.decode('ascii', 'replace')
    new: |2
              import re
              output = re.sub(rb'\x1b(\[[0-?]*[ -/]*[@-~]|[ -/]*[0-~])', b'', output)
              return output.decode('utf-8', 'replace')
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
  - {path: /var/lib/swtpm-localca, owner: tss, mode: 0750} # signs the endorsement keys of TPMs
users:
  - {name: openvswitch}
ports:
  - {port: 5673, unit: openstack-relay-client.service, local: true}               # RabbitMQ on the control plane's host
  - {port: 5900-6078, unit: openstack-libvirt.service, from: hosts}            # the console of each VM, with mutual TLS
  - {port: 6081, protocol: udp, unit: openstack-ovs-switch.service, from: hosts}  # Geneve tunnels between hypervisors
  - {port: 16514, unit: openstack-libvirt.service, from: hosts}               # libvirt, for migrations, with mutual TLS
  - {port: 49152-49215, unit: openstack-libvirt.service, from: hosts}     # the memory of migrating VMs, with mutual TLS
sysctl:
  fs.aio-max-nr: 1048576
files:
  # VMs get up to five minutes to shut down, and databases stop after them.
  - path: /usr/lib/systemd/system/reboot.target.d/60-openstack.conf
    content: |
      [Unit]
      JobTimeoutSec=9min
  # If the host also runs Ceph, VMs stop before the storage that holds their disks.
  - path: /usr/lib/systemd/system/ceph-mon@.service.d/50-openstack.conf
    content: |
      [Unit]
      Before=openstack-guests.service
  - path: /usr/lib/systemd/system/ceph-osd@.service.d/50-openstack.conf
    content: |
      [Unit]
      Before=openstack-guests.service
  # Open vSwitch's kernel datapath, its tunnels, and the devices behind VMs' NICs.
  - path: /usr/lib/modules-load.d/openstack.conf
    content: |
      openvswitch
      vport-geneve
      tun
      vhost_net
  # For a resize to another host, nova copies a VM's files with ssh. If its disks are in Ceph, none of them is needed
  # there. Otherwise the resize is refused, before the VM stops.
  - path: /usr/lib/roost/nova/ssh
    mode: 0755
    content: |
      #!/bin/sh
      shift 3 # -o BatchMode=yes HOST
      if [ "$1" = mkdir ] && ls "$3" | grep -vx disk.info | grep -q -e ^disk -e ^tpm; then
        echo "a VM with a local disk cannot move to another host" >&2
        exit 1
      fi
  - path: /usr/lib/roost/nova/scp
    mode: 0755
    content: |
      #!/bin/sh
      case "$*" in */disk.info) exit 0 ;; esac
      echo "files of a VM cannot be copied to another host: $*" >&2
      exit 1
  - {path: /etc/libvirt/qemu, link: ../../var/lib/libvirt/etc/qemu}
  - {path: /etc/libvirt/secrets, link: ../../var/lib/libvirt/etc/secrets}
  - {path: /etc/libvirt/storage, link: ../../var/lib/libvirt/etc/storage}
  # External storage identifies the host by this, so it must be stable: the host's ID.
  - path: /etc/iscsi/initiatorname.iscsi
    mode: 0600
    template: |
      InitiatorName=iqn.1993-08.org.debian:01:{{id}}
units:
  define:
    # systemd mounts only the default size. roostd starts this unit if a flavor has huge pages.
    dev-hugepages1G.mount: |
      [Unit]
      Description=Huge pages of 1 GiB
      ConditionPathIsDirectory=/sys/kernel/mm/hugepages/hugepages-1048576kB
      [Mount]
      What=hugetlbfs
      Where=/dev/hugepages1G
      Type=hugetlbfs
      Options=pagesize=1G,nosuid,nodev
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

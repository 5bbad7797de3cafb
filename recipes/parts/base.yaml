# Debian 13 and what every image needs of it to boot, to keep its state, and to be looked at.
base:
  distribution: debian
  minimum: essential
  suites:
    - {name: trixie, components: [main]}
    - {name: trixie-updates, components: [main]}
    - {name: trixie-security, components: [main], archive: debian-security}
packages:
  - systemd
  - systemd-sysv
  - systemd-boot-efi    # the boot loader, and the stub of the unified kernel image
  - systemd-timesyncd
  - libpam-systemd
  - udev
  - dbus
  - util-linux
  - kmod
  - login
  - passwd
  - procps
  - e2fsprogs           # the state partition is made, checked and grown by the image's own programs
  - dosfstools          # the EFI system partition is checked before each use: a cut rename leaves two names for one file
  - ca-certificates
  - netbase
units:
  enable:
    - systemd-timesyncd.service
    - systemd-pstore.service
  mask:
    # Nobody logs in at a screen: there is no password. The console shows what roostd says.
    - getty@tty1.service
    - serial-getty@ttyS0.service
    - systemd-firstboot.service
    - systemd-remount-fs.service    # the root image is read-only for good
    - systemd-machine-id-commit.service
    - systemd-hibernate-clear.service
    - systemd-network-generator.service    # nothing on the kernel's command line says how the network is
    - systemd-ask-password-console.path
    - systemd-ask-password-wall.path
    - modprobe@drm.service          # logind would wait for a screen
    - dpkg-db-backup.timer          # dpkg's database is in the root image
    - e2scrub_all.timer             # for file systems on LVM only
    - e2scrub_reap.service
    # Each of these would delay every boot, or the first one of every release.
    - modprobe@efi_pstore.service              # the initrd has loaded it
    - systemd-tmpfiles-setup-dev.service       # repeats its -early twin for users that are made at boot; none is
    - systemd-udev-load-credentials.service    # udev's rules come from the image
    - systemd-journal-catalog-update.service   # the explanations of journalctl -x
remove:
  # Generators run at every boot and every reload of systemd. These have nothing to generate here.
  - /usr/lib/systemd/system-generators/systemd-hibernate-resume-generator
  - /usr/lib/systemd/system-generators/systemd-system-update-generator
files:
  # Coldplug leaves out buses and drivers, for which there are no rules. Drivers of network interfaces are loaded before
  # the 63 virtual terminals and the events of loaded modules are processed.
  - path: /usr/lib/systemd/system/systemd-udev-trigger.service.d/50-roost.conf
    content: |
      [Service]
      ExecStart=
      ExecStart=-udevadm trigger --type=devices --action=add --prioritized-subsystem=block,tpmrm,net,pci,virtio
      ExecStart=-udevadm trigger --type=subsystems --action=add --subsystem-match=module
  # systemd keeps the hardware watchdog that the initrd armed; a system that hangs is reset.
  - path: /usr/lib/systemd/system.conf.d/50-roost.conf
    content: |
      [Manager]
      RuntimeWatchdogSec=60
      RebootWatchdogSec=5min
      DefaultTimeoutStopSec=45s
  # A restart that a unit holds up goes on by force.
  - path: /usr/lib/systemd/system/reboot.target.d/50-roost.conf
    content: |
      [Unit]
      JobTimeoutSec=2min
      JobTimeoutAction=reboot-force
  # The initrd mounts /var, so there is no unit file for it, and without one systemd does not end what needs the mount before
  # it unmounts. The journal has to leave /var then, or /var stays busy and the journal open.
  - path: /usr/lib/systemd/system/systemd-journal-flush.service.d/50-roost.conf
    content: |
      [Unit]
      Conflicts=umount.target
      Before=umount.target
  - path: /usr/lib/systemd/journald.conf.d/50-roost.conf
    content: |
      [Journal]
      Storage=persistent
      SystemMaxUse=256M
      SyncIntervalSec=10s
  - path: /etc/motd
    content: ""

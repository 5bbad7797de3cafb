# Debian 13 with the packages that every image needs for booting, state and diagnostics.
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
  - e2fsprogs           # the image's own tools create, check and grow the state partition
  - dosfstools          # the ESP is checked before each use: an interrupted rename leaves two names for one file
  - ca-certificates
  - netbase
recommends:             # systemd needs them, but depends on them only up to Debian 13
  - mount
  - libseccomp2         # without it, the sandboxes of units are ignored
units:
  enable:
    - systemd-timesyncd.service
    - systemd-pstore.service
  mask:
    # There are no passwords, so there is no console login. The console shows roostd's status.
    - getty@tty1.service
    - serial-getty@ttyS0.service
    - systemd-firstboot.service
    - systemd-remount-fs.service    # the root image is always read-only
    - systemd-machine-id-commit.service
    - systemd-hibernate-clear.service
    - systemd-network-generator.service    # the kernel command line has no network settings
    - systemd-ask-password-console.path
    - systemd-ask-password-wall.path
    - modprobe@drm.service          # logind would wait for a display
    - dpkg-db-backup.timer          # dpkg's database is in the root image
    - e2scrub_all.timer             # for file systems on LVM only
    - e2scrub_reap.service
    # Each of these would delay every boot, or the first boot of every release.
    - modprobe@efi_pstore.service              # the initrd has loaded it
    - systemd-tmpfiles-setup-dev.service       # repeats its -early twin for users created at boot; there are none
    - systemd-udev-load-credentials.service    # udev's rules come from the image
    - systemd-journal-catalog-update.service   # the explanations of journalctl -x
    # The initrd makes the only measurements that a policy depends on. These would delay every boot on a TPM.
    - systemd-pcrmachine.service
    - systemd-pcrphase.service
    - systemd-pcrphase-sysinit.service
    - systemd-tpm2-setup.service
    - systemd-tpm2-setup-early.service
remove:
  # Generators run at every boot and every reload of systemd. These have nothing to generate here.
  - /usr/lib/systemd/system-generators/systemd-hibernate-resume-generator
  - /usr/lib/systemd/system-generators/systemd-system-update-generator
  - /usr/lib/systemd/system-generators/systemd-tpm2-generator    # it would wait 90 s for a TPM that has failed
  - /usr/lib/systemd/system-generators/systemd-integritysetup-generator
  - /usr/lib/systemd/system-generators/systemd-veritysetup-generator    # it would open roothash= a second time
files:
  # Coldplug skips buses and drivers, which have no rules. NIC drivers are loaded before the 63 virtual terminals and
  # the events of loaded modules are processed.
  - path: /usr/lib/systemd/system/systemd-udev-trigger.service.d/50-roost.conf
    content: |
      [Service]
      ExecStart=
      ExecStart=-udevadm trigger --type=devices --action=add --prioritized-subsystem=block,tpmrm,net,pci,virtio
      ExecStart=-udevadm trigger --type=subsystems --action=add --subsystem-match=module
  # systemd takes over the hardware watchdog that the initrd armed, so a hung system is reset.
  - path: /usr/lib/systemd/system.conf.d/50-roost.conf
    content: |
      [Manager]
      RuntimeWatchdogSec=60
      RebootWatchdogSec=5min
      DefaultTimeoutStopSec=45s
  # Force a reboot that a unit is blocking.
  - path: /usr/lib/systemd/system/reboot.target.d/50-roost.conf
    content: |
      [Unit]
      JobTimeoutSec=2min
      JobTimeoutAction=reboot-force
  # The initrd mounts /var, so it has no unit file, and without one systemd does not stop the mount's users before it
  # unmounts. The journal must release /var then, or /var stays busy and the journal stays open.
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

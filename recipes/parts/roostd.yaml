# The appliance daemon, and the step that writes /etc from the host's committed configuration.
programs:
  - {name: roostd, package: ./appliance/roostd, target: /usr/bin/roostd}
# A controller serves this iPXE binary so that machines with BIOS firmware can be discovered.
packages: [ipxe]
recommends:
  - smartmontools    # the daemon reads the health of disks with smartctl; smartd does not run
  - linuxptp         # for the setting ptp
  - tzdata           # for the setting timeZone
  # For the encrypted state partition. systemd loads the TPM libraries at run time, and does not depend on them.
  - cryptsetup-bin
  - systemd-cryptsetup
  - libtss2-esys-3.0.2-0t64
  - libtss2-rc0t64
  - libtss2-tcti-device0t64
remove:
  - /usr/lib/ipxe/*.*
  - keep: /usr/lib/ipxe/undionly.kpxe
  - /boot/ipxe.*
  - /var/lib/smartmontools/drivedb/*    # smartctl has the same drive database built in
files:
  # smartctl reaches the disks behind a MegaRAID controller through a device node that it creates when it scans. The daemon's
  # sandbox cannot create one.
  - path: /usr/lib/udev/rules.d/70-roost-megaraid.rules
    content: |
      ACTION=="add", SUBSYSTEM=="scsi_host", ATTR{proc_name}=="megaraid_sas", TEST=="/usr/sbin/smartctl", RUN+="/usr/sbin/smartctl --scan"
  # The initrd opens the encrypted state without udev. systemd would unmount /var if it saw that device come and go,
  # as it seems to during a conversion.
  - path: /usr/lib/udev/rules.d/56-roost-state.rules
    content: |
      SUBSYSTEM=="block", ATTR{dm/name}=="roost-state*", ENV{DM_UDEV_DISABLE_DISK_RULES_FLAG}="1", ENV{DM_UDEV_DISABLE_OTHER_RULES_FLAG}="1", ENV{SYSTEMD_READY}="0", OPTIONS:="nowatch"
  # roost alarm, for operators and scripts on a host
  - {path: /usr/bin/roost, link: roostd}
  # Applies during a trial boot, because a daemon that crashes at every start cannot end the trial itself. The host
  # reboots until its tries are used up and the previous release runs again. After the commit, a crash no longer
  # reboots the host. The interval is long enough for that many starts that hang until TimeoutStartSec.
  - path: /usr/lib/roost/trial.conf
    content: |
      [Unit]
      StartLimitIntervalSec=2h
      StartLimitBurst=20
      StartLimitAction=reboot
  # A power-off has no watchdog, so it needs a deadline. A UPS may be running out, so no component extends it.
  - path: /usr/lib/systemd/system/poweroff.target.d/50-roost.conf
    content: |
      [Unit]
      JobTimeoutSec=2min
      Wants=roost-poweroff@180s.service
  # The settings proxy and ptp.
  - path: /usr/lib/systemd/system/containerd.service.d/40-roost-proxy.conf
    content: |
      [Service]
      EnvironmentFile=-/run/roost/settings/containerd.env
  - path: /usr/lib/systemd/system/systemd-timesyncd.service.d/40-roost-ptp.conf
    content: |
      [Unit]
      ConditionPathExists=!/run/roost/settings/ptp4l.conf
units:
  enable:
    - roostd.service
    - roostd.socket
    - roost-control.service
    - roost-guard.path
    - roost-alone.socket
    - roost-level.service
    - roost-state.service
    - roost-trial.timer
    - roost-render.service
    - roost-kernel.service
    - roost-grow.service
  define:
    roostd.service: |
      [Unit]
      Description=Roost appliance daemon
      After=network.target dbus.service
      Wants=network.target roostd.socket
      StartLimitIntervalSec=0
      [Service]
      Type=notify
      ExecStart=/usr/bin/roostd run
      Restart=always
      RestartSec=2
      WatchdogSec=60
      TimeoutStartSec=5min
      OOMScoreAdjust=-900
      MemoryMax=1G
      # Go's runtime wakes twice for most timers, and polls every 20 us after each. The slack merges these wakeups.
      # The control plane has none, because it can also delay Go's scheduler, and so the store's commits.
      TimerSlackNSec=1ms
      # The daemon writes disks, mounts the EFI system partition, sets firmware variables and reboots the host, so a
      # compromised daemon could too. Everything else is denied: it can write only its own state and the files that it
      # renders, and cannot create modules, namespaces or set-id files or change kernel settings. It reads and removes
      # snapshots of components' state, whose files belong to their users. It reads the kernel log and runs smartctl,
      # which needs CAP_SYS_RAWIO for SATA, SCSI and RAID controllers, as does reading eMMC health. Raw memory and I/O
      # ports stay inaccessible.
      StateDirectory=roost
      ProtectSystem=strict
      ReadWritePaths=/etc /run -/sys/firmware/efi/efivars
      ProtectHome=yes
      PrivateTmp=yes
      InaccessiblePaths=-/dev/mem -/dev/port
      ProtectKernelModules=yes
      ProtectKernelTunables=yes
      ProtectControlGroups=yes
      ProtectHostname=yes
      RestrictNamespaces=yes
      RestrictSUIDSGID=yes
      RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK AF_PACKET
      CapabilityBoundingSet=CAP_DAC_OVERRIDE CAP_SYS_ADMIN CAP_SYS_BOOT CAP_LINUX_IMMUTABLE CAP_NET_RAW CAP_NET_ADMIN CAP_SYSLOG CAP_SYS_RAWIO
      SystemCallFilter=@system-service @mount reboot
      SystemCallErrorNumber=EPERM
      KeyringMode=private
      NoNewPrivileges=yes
      LockPersonality=yes
      MemoryDenyWriteExecute=yes
      RestrictRealtime=yes
      SystemCallArchitectures=native
      [Install]
      WantedBy=multi-user.target
    # Queues the reports that programs send while the daemon restarts. Machines outside a site accept no reports.
    roostd.socket: |
      [Unit]
      Description=Alarms and messages of programs
      ConditionPathExists=/var/lib/roost/identity/host-id
      [Socket]
      ListenStream=/run/roost/alarm
      [Install]
      WantedBy=sockets.target
    # The site's control plane runs on controllers, which alone hold a CA key; a witness runs only the store. Its
    # failure does not affect the host.
    roost-control.service: |
      [Unit]
      Description=Roost control plane
      ConditionPathExists=|/var/lib/roost/identity/authority.key
      ConditionPathExists=|/var/lib/roost/identity/witness
      After=network.target
      Wants=network.target
      StartLimitIntervalSec=0
      [Service]
      Type=notify
      ExecStart=/usr/bin/roostd control
      Restart=on-failure
      RestartSec=2
      RestartSteps=4
      RestartMaxDelaySec=30
      WatchdogSec=60
      TimeoutStartSec=5min
      OOMScoreAdjust=-800
      MemoryMax=2G
      # It writes only its own directory, and serves DHCP, TFTP and the API.
      StateDirectory=roost/control
      StateDirectoryMode=0700
      RuntimeDirectory=roost/control
      RuntimeDirectoryPreserve=yes
      ProtectSystem=strict
      ProtectHome=yes
      PrivateTmp=yes
      PrivateDevices=yes
      ProtectClock=yes
      # ProtectKernelModules would hide the list of modules. The capabilities and the filter below prevent loading one.
      ProtectKernelLogs=yes
      ProtectKernelTunables=yes
      ProtectControlGroups=yes
      ProtectHostname=yes
      RestrictNamespaces=yes
      RestrictSUIDSGID=yes
      RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK AF_PACKET
      CapabilityBoundingSet=CAP_NET_BIND_SERVICE CAP_NET_RAW CAP_NET_ADMIN
      SystemCallFilter=@system-service
      SystemCallErrorNumber=EPERM
      KeyringMode=private
      NoNewPrivileges=yes
      LockPersonality=yes
      MemoryDenyWriteExecute=yes
      RestrictRealtime=yes
      SystemCallArchitectures=native
      [Install]
      WantedBy=multi-user.target
    # The guard starts with its first orders, which the only host of a site never gets.
    roost-guard.path: |
      [Unit]
      Description=Orders for the guard
      [Path]
      PathExists=/run/roost/guard/config.json
      [Install]
      WantedBy=paths.target
    # It runs until the end of a shutdown: it may hold the watchdog, and it kills the workloads of a fenced host.
    roost-guard.service: |
      [Unit]
      Description=Roost heartbeats and lease
      DefaultDependencies=no
      StartLimitIntervalSec=0
      [Service]
      ExecStart=/usr/bin/roostd guard
      Restart=always
      RestartSec=500ms
      OOMScoreAdjust=-1000
      CPUWeight=10000
      Nice=-20
      ProtectSystem=strict
      ReadWritePaths=/run/roost/guard
      TemporaryFileSystem=/var:ro
      ProtectHome=yes
      ProtectHostname=yes
      RestrictNamespaces=yes
      RestrictSUIDSGID=yes
      RestrictAddressFamilies=AF_INET AF_INET6
      CapabilityBoundingSet=CAP_SYS_NICE CAP_IPC_LOCK CAP_NET_ADMIN
      SystemCallFilter=@system-service
      SystemCallErrorNumber=EPERM
      NoNewPrivileges=yes
      LockPersonality=yes
      MemoryDenyWriteExecute=yes
      SystemCallArchitectures=native
    # Cuts the power if a shutdown is blocked. The @ in its name exempts the process from systemd's final signals. A
    # shutdown would stop the default slice of a template, and a sandbox would keep /var mounted.
    roost-poweroff@.service: |
      [Unit]
      Description=Power off within %i
      DefaultDependencies=no
      [Service]
      ExecStart=@/usr/bin/roostd @roostd poweroff %i
      Slice=system.slice
      OOMScoreAdjust=-1000
      CapabilityBoundingSet=CAP_SYS_BOOT
      NoNewPrivileges=yes
    # Runs roostd control alone for the user admin, who cannot become root. The only input from admin is the site's
    # name.
    roost-alone.socket: |
      [Unit]
      Description=Requests to make this controller the only one
      ConditionPathExists=/var/lib/roost/identity/authority.key
      ConditionPathExists=/usr/lib/sysusers.d/roost-admin.conf
      [Socket]
      ListenStream=/run/roost/alone
      SocketUser=admin
      SocketMode=0600
      Accept=yes
      MaxConnections=1
      [Install]
      WantedBy=sockets.target
    roost-alone@.service: |
      [Unit]
      Description=Make this controller the only one
      CollectMode=inactive-or-failed
      [Service]
      ExecStart=-/usr/bin/roostd control alone
      StandardInput=socket
      RuntimeMaxSec=10min
      ProtectSystem=strict
      ReadWritePaths=/var/lib/roost/control
      ProtectHome=yes
      PrivateTmp=yes
      PrivateDevices=yes
      CapabilityBoundingSet=
      NoNewPrivileges=yes
      SystemCallFilter=@system-service
      SystemCallErrorNumber=EPERM
      SystemCallArchitectures=native
    # Rolls a trial back if the host comes from a release before 0.4. It precedes every unit that writes stored data.
    roost-level.service: |
      [Unit]
      Description=Check that the update skips no release of Roost
      DefaultDependencies=no
      ConditionPathExists=/run/systemd/system/roostd.service.d/trial.conf
      Before=sysinit.target systemd-tmpfiles-setup.service roost-state.service roost-kernel.service roost-render.service
      RequiresMountsFor=/var
      [Service]
      Type=oneshot
      RemainAfterExit=yes
      ExecStart=/usr/bin/roostd level
      TimeoutStartSec=5min
      NoNewPrivileges=yes
      SystemCallArchitectures=native
      [Install]
      WantedBy=sysinit.target
    # Snapshots the state that a new release may change before its first start, and restores the snapshot after a
    # rollback. Nothing may use the state earlier, so boot waits for this unit however long it takes.
    roost-state.service: |
      [Unit]
      Description=Keep or put back the state of before an update
      DefaultDependencies=no
      ConditionPathExists=/var/lib/roost/kept.json
      Before=sysinit.target systemd-tmpfiles-setup.service roost-render.service
      RequiresMountsFor=/var
      [Service]
      Type=oneshot
      RemainAfterExit=yes
      ExecStart=/usr/bin/roostd state
      TimeoutStartSec=infinity
      NoNewPrivileges=yes
      PrivateNetwork=yes
      CapabilityBoundingSet=CAP_CHOWN CAP_DAC_OVERRIDE CAP_FOWNER CAP_FSETID CAP_KILL CAP_MKNOD CAP_SETFCAP CAP_SYS_ADMIN CAP_SYS_BOOT
      SystemCallArchitectures=native
      [Install]
      WantedBy=sysinit.target
    # Reboots a trial that never gets as far as the daemon, because a unit blocks or the boot ends in emergency mode.
    # The hardware watchdog does not help then: systemd still feeds it.
    roost-trial.timer: |
      [Unit]
      Description=Time limit for the start of roostd in a trial boot
      DefaultDependencies=no
      IgnoreOnIsolate=yes
      ConditionPathExists=/run/systemd/system/roostd.service.d/trial.conf
      After=roost-state.service
      Conflicts=shutdown.target
      Before=shutdown.target
      [Timer]
      OnActiveSec=10min
      AccuracySec=1s
      [Install]
      WantedBy=sysinit.target
    roost-trial.service: |
      [Unit]
      Description=Reboot unless roostd has started in this trial boot
      DefaultDependencies=no
      ConditionPathExists=/run/systemd/system/roostd.service.d/trial.conf
      FailureAction=reboot-force
      [Service]
      Type=oneshot
      ExecStart=/usr/bin/systemctl is-active roostd.service
    roost-render.service: |
      [Unit]
      Description=Write /etc from the committed configuration
      DefaultDependencies=no
      # It also loads the firewall, whose modules may have configured options.
      After=roost-kernel.service
      Before=sysinit.target systemd-tmpfiles-setup.service systemd-networkd.service systemd-resolved.service systemd-timesyncd.service
      RequiresMountsFor=/var /etc
      [Service]
      Type=oneshot
      RemainAfterExit=yes
      ExecStart=/usr/bin/roostd render
      [Install]
      WantedBy=sysinit.target
    # Loads the configured modules and sets the sysctls: at boot, before anything else loads a module, and when the
    # daemon restarts it. The file exists only while such settings do.
    roost-kernel.service: |
      [Unit]
      Description=Apply the configured kernel modules and sysctls
      DefaultDependencies=no
      ConditionPathExists=/var/lib/roost/kernel-settings.json
      Before=sysinit.target systemd-modules-load.service systemd-sysctl.service systemd-udevd.service systemd-udev-trigger.service
      RequiresMountsFor=/var /etc
      [Service]
      Type=oneshot
      RemainAfterExit=yes
      ExecStart=/usr/bin/roostd kernel
      TimeoutStartSec=2min
      NoNewPrivileges=yes
      [Install]
      WantedBy=sysinit.target
    # Creates virtual functions and binds drivers. The daemon starts it, and only on a host with devices.
    roost-devices.service: |
      [Unit]
      Description=Bind the configured devices
      StartLimitIntervalSec=0
      [Service]
      Type=oneshot
      ExecStart=/usr/bin/roostd devices
      TimeoutStartSec=4min
      TimeoutStopSec=5s
      NoNewPrivileges=yes
      ProtectHome=yes
      SystemCallArchitectures=native
    # The daemon starts it for roost site verify, and only with a real-time kernel or isolated CPUs. A rendered drop-in
    # lets it reach those. A failure is a result of the check, and must not fail the host's health gate.
    roost-latency.service: |
      [Unit]
      Description=Measure the scheduling latency
      StartLimitIntervalSec=0
      [Service]
      Type=oneshot
      Environment=GODEBUG=asyncpreemptoff=1
      ExecStart=-/usr/bin/roostd latency
      ProtectSystem=strict
      ReadWritePaths=/run/roost
      ProtectHome=yes
      PrivateNetwork=yes
      CapabilityBoundingSet=CAP_SYS_NICE CAP_IPC_LOCK
      NoNewPrivileges=yes
      SystemCallArchitectures=native
    # While chrony or ptp4l runs, save the time as systemd-timesyncd does. The clock never starts before the saved time.
    save-clock.timer: |
      [Unit]
      Description=Save the time for the next boot
      [Timer]
      OnActiveSec=1min
      OnUnitActiveSec=10min
    save-clock.service: |
      [Unit]
      Description=Save the time for the next boot
      ConditionPathExists=/var/lib/systemd/timesync/clock
      [Service]
      Type=oneshot
      User=systemd-timesync
      ExecStart=/usr/bin/touch /var/lib/systemd/timesync/clock
      LogLevelMax=notice
    # Encrypts the state partition while it is in use. If cryptsetup were killed, part of /var would stay suspended.
    roost-encrypt.service: |
      [Unit]
      Description=Encrypt the state partition
      StartLimitIntervalSec=0
      [Service]
      ExecStart=/usr/bin/roostd encrypt
      KillMode=mixed
      OOMScoreAdjust=-1000
      NoNewPrivileges=yes
      IPAddressDeny=any
      CapabilityBoundingSet=CAP_SYS_ADMIN CAP_IPC_LOCK CAP_MKNOD CAP_SYS_NICE
      SystemCallArchitectures=native
    # Continues the boot of a sealed host after its recovery key has opened the state partition. It mounts what the
    # initrd would have, and systemd restarts in /run/nextroot. An early unit runs again only if it was stopped.
    roost-resume.service: |
      [Unit]
      Description=Start the host with its recovered state
      Conflicts=roost-render.service
      SuccessAction=soft-reboot
      FailureAction=reboot
      [Service]
      Type=oneshot
      ExecStart=/bin/sh -c 'e2fsck -p $$0; [ $$? -lt 4 ] || e2fsck -f -y $$0; [ $$? -lt 4 ]' /dev/mapper/roost-state
      ExecStart=mkdir -p /run/nextroot /run/roost/resumed/upper /run/roost/resumed/work
      ExecStart=mount --bind --make-private / /run/nextroot
      ExecStart=mount -t ext4 -o nosuid,nodev,noatime,commit=5 /dev/mapper/roost-state /run/nextroot/var
      ExecStart=install -m 444 -t /run/roost/resumed/upper /run/nextroot/var/lib/roost/identity/machine-id /run/nextroot/var/lib/roost/identity/hostname
      ExecStart=mount -t overlay -o nosuid,nodev,lowerdir=/run/nextroot/etc,upperdir=/run/roost/resumed/upper,workdir=/run/roost/resumed/work overlay /run/nextroot/etc
    # roostd waits for it, so the initrd marks the usual case in which there is nothing to grow.
    roost-grow.service: |
      [Unit]
      Description=Grow the state partition with its disk
      ConditionPathExists=/run/roost/boot.json
      ConditionPathExists=!/run/roost/state-fills-disk
      Before=roostd.service
      [Service]
      Type=oneshot
      RemainAfterExit=yes
      ExecStart=/usr/bin/roostd grow
      NoNewPrivileges=yes
      PrivateNetwork=yes
      ProtectHome=yes
      CapabilityBoundingSet=CAP_SYS_ADMIN CAP_SYS_RESOURCE
      SystemCallArchitectures=native
      [Install]
      WantedBy=multi-user.target
ports:
  - {port: 67, protocol: udp, unit: roost-control.service}                        # DHCP, on the active controller
  - {port: 69, protocol: udp, unit: roost-control.service, from: provisioning}    # TFTP, on the active controller
  - {port: 319-320, protocol: udp, unit: roost-ptp4l.service}                     # PTP, if it is configured
  - {port: 547, protocol: udp, unit: roost-control.service}                       # DHCPv6, on the active controller
  - {port: 4011, protocol: udp, unit: roost-control.service, from: provisioning}  # proxyDHCP, on the active controller
  - {port: 7443, unit: roost-control.service, from: management}        # REST API, web console and depot, on controllers
  - {port: 7444, unit: roost-control.service, from: hosts}                  # the store, among controllers and witnesses
  - {port: 7445, protocol: udp, unit: roost-guard.service, from: subnets}         # heartbeats between hosts and voters
  - {port: 7446, unit: roostd.service, from: hosts}                       # between hosts, only during roost site verify
  - {port: 7446, protocol: udp, unit: roostd.service, from: hosts}        # between hosts, only during roost site verify
  - {port: 8069, unit: roost-control.service, from: provisioning}                 # HTTP boot, on the active controller
gates:
  - {name: units, kind: units}
  - {name: controller, kind: controller}

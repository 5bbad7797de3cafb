# The appliance daemon, and the step that writes /etc from the host's committed configuration.
programs:
  - {name: roostd, package: ./appliance/roostd, target: /usr/bin/roostd}
# A controller lets machines with BIOS firmware be discovered: their network boot starts this one file of iPXE.
packages: [ipxe]
# The daemon reads the health of disks with smartctl. smartd does not run.
recommends: [smartmontools]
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
  # roost alarm, for people and scripts on a host
  - {path: /usr/bin/roost, link: roostd}
  # In force while a new release is on trial: a daemon that ends at every start cannot end the trial itself. The machine restarts
  # until its tries are used up, and the release before runs again. Once the update is committed nothing restarts a machine for it.
  # The interval holds as many starts that hang until TimeoutStartSec.
  - path: /usr/lib/roost/trial.conf
    content: |
      [Unit]
      StartLimitIntervalSec=2h
      StartLimitBurst=20
      StartLimitAction=reboot
units:
  enable:
    - roostd.service
    - roostd.socket
    - roost-control.service
    - roost-alone.socket
    - roost-state.service
    - roost-render.service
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
      # The daemon writes disks, mounts the EFI system partition, sets firmware variables and restarts the machine; whoever
      # took it over could do that. All else is closed: nothing of the system is writable but its own state and what it renders,
      # no module, name space, set-id file or kernel setting can be made. It reads and removes copies of components' state,
      # whose files are their users'. It reads the kernel's log, and runs smartctl, which needs CAP_SYS_RAWIO for SATA, SCSI
      # and RAID controllers, as does the health of eMMC; memory and ports stay closed.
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
    # What programs report while the daemon restarts waits here. Machines that are not part of a site take no reports.
    roostd.socket: |
      [Unit]
      Description=Alarms and messages of programs
      ConditionPathExists=/var/lib/roost/identity/host-id
      [Socket]
      ListenStream=/run/roost/alarm
      [Install]
      WantedBy=sockets.target
    # The control plane of the site, on controllers, which alone hold an authority; on a witness only its store. What
    # ends it does not end the host.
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
      MemoryMax=1G
      # It writes its own directory alone, and serves DHCP, TFTP and the API.
      StateDirectory=roost/control
      StateDirectoryMode=0700
      RuntimeDirectory=roost/control
      RuntimeDirectoryPreserve=yes
      ProtectSystem=strict
      ProtectHome=yes
      PrivateTmp=yes
      PrivateDevices=yes
      ProtectClock=yes
      ProtectKernelModules=yes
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
    # roostd control alone for the user admin, who cannot become root. All that admin gives it is the site's name.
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
    # Before a new release's first start, the state that it may change is copied; when the release before runs again, the
    # copy takes its place. Nothing may use it earlier, and however long it takes, nothing goes on without it.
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
    roost-render.service: |
      [Unit]
      Description=Write /etc from the committed configuration
      DefaultDependencies=no
      Before=sysinit.target systemd-tmpfiles-setup.service systemd-networkd.service systemd-resolved.service systemd-timesyncd.service
      RequiresMountsFor=/var /etc
      [Service]
      Type=oneshot
      RemainAfterExit=yes
      ExecStart=/usr/bin/roostd render
      [Install]
      WantedBy=sysinit.target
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
  # On controllers; all but the API only where one serves new machines.
  - {port: 67, protocol: udp, unit: roost-control.service}      # DHCP
  - {port: 69, protocol: udp, unit: roost-control.service}      # TFTP
  - {port: 4011, protocol: udp, unit: roost-control.service}    # DHCP beside another server
  - {port: 7443, unit: roost-control.service}
  - {port: 7444, unit: roost-control.service}                   # the store, among controllers and witnesses
  - {port: 8069, unit: roost-control.service}                   # HTTP boot
gates:
  - {name: units, kind: units}
  - {name: controller, kind: controller}

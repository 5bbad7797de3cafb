package main

// hubUnit runs a hub. The package does not enable it. With DynamicUser, systemd moves a copied directory to
// /var/lib/private, and gives it to the unit's user.
const hubUnit = `[Unit]
Description=Roost hub
Documentation=man:roost(1)
Wants=network-online.target
After=network-online.target postgresql.service
StartLimitIntervalSec=0

[Service]
# The file may set ROOST_HUB_OPTIONS, ROOST_HUB_DATABASE and PGPASSWORD.
Environment=ROOST_HUB_OPTIONS=
EnvironmentFile=-/etc/default/roost-hub
# systemd does not change the owner of files that root has added since the first start.
ExecStartPre=+/bin/chown -R --reference=/var/lib/private/roost-hub /var/lib/private/roost-hub
ExecStart=/usr/bin/roost hub serve /var/lib/roost-hub $ROOST_HUB_OPTIONS
Restart=always
RestartSec=5
DynamicUser=yes
StateDirectory=roost-hub
StateDirectoryMode=0700
UMask=0077
LimitNOFILE=65536
AmbientCapabilities=CAP_NET_BIND_SERVICE
CapabilityBoundingSet=CAP_NET_BIND_SERVICE
PrivateDevices=yes
ProtectClock=yes
ProtectControlGroups=yes
ProtectHome=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX AF_NETLINK
RestrictNamespaces=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service

[Install]
WantedBy=multi-user.target
`

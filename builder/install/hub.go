package main

// hubUnit runs a hub. The package does not enable it. With DynamicUser, systemd gives a copied directory and all that
// it contains to the unit's user.
const hubUnit = `[Unit]
Description=Roost hub
Documentation=man:roost(1)
Wants=network-online.target
After=network-online.target postgresql.service
StartLimitIntervalSec=0

[Service]
# The file may set ROOST_HUB_OPTIONS, ROOST_HUB_DATABASE and PGPASSWORD.
EnvironmentFile=-/etc/default/roost-hub
ExecStart=/usr/bin/roost hub serve /var/lib/roost-hub $ROOST_HUB_OPTIONS
Restart=always
RestartSec=5
DynamicUser=yes
StateDirectory=roost-hub
StateDirectoryMode=0700
# A delta needs space for a root image, and /tmp may be in memory.
CacheDirectory=roost-hub
Environment=TMPDIR=/var/cache/roost-hub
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

# The root shell of roost host shell, for emergencies. No shipped recipe includes it, because any admin of a site can
# then become root on its hosts. Each shell is recorded, and raises an alarm until the host boots.
files:
  # The recordings have a journal of their own, which only admins can read.
  - path: /etc/systemd/journald@roost-shell.conf
    content: |
      [Journal]
      Storage=persistent
      SystemMaxUse=128M
      SystemKeepFree=0
      RateLimitIntervalSec=0
      SyncIntervalSec=1
units:
  enable: [roost-shell.socket]
  define:
    roost-shell.socket: |
      [Unit]
      Description=Requests for a root shell
      ConditionPathExists=/var/lib/roost/identity/host-id
      # The journal creates its files now, because the disk may be full when a shell is needed.
      Wants=systemd-journald@roost-shell.service
      [Socket]
      ListenStream=/run/roost/shell
      SocketMode=0600
      Accept=yes
      [Install]
      WantedBy=sockets.target
    # It has no sandbox. The program applies the time limit, and systemd then ends the processes that remain.
    roost-shell@.service: |
      [Unit]
      Description=Root shell
      CollectMode=inactive-or-failed
      Requires=systemd-journald@roost-shell.service
      After=systemd-journald@roost-shell.service
      [Service]
      ExecStart=/usr/bin/roostd shell
      StandardInput=socket
      StandardError=journal
      IgnoreSIGPIPE=no
      SendSIGHUP=yes
      RuntimeMaxSec=3610
      TimeoutStopSec=5

# PostgreSQL as a service group, on a host whose pods can run it too.
include: [postgres.yaml, "roost:parts/kubernetes.yaml", "roost:parts/kubernetes-rbd.yaml"]
name: kubernetes-postgres
version: 1.0.0
# A second PostgreSQL is a plain service, with its data on the host's own disk.
state:
  - {path: /var/lib/till, owner: "nobody:nogroup", mode: 0700}
units:
  enable: [till.service]
  define:
    till.service: |
      [Service]
      Type=notify
      User=nobody
      RuntimeDirectory=till
      WorkingDirectory=/var/lib/till
      ExecStartPre=/bin/sh -ec 'test -d main || /usr/lib/postgresql/17/bin/initdb --username=postgres --no-sync main'
      ExecStartPre=/bin/rm -f main/postmaster.pid
      ExecStart=/usr/lib/postgresql/17/bin/postgres -D main -k /run/till -c listen_addresses= \
        -c recovery_init_sync_method=syncfs
      KillMode=mixed
      KillSignal=SIGINT
      [Install]
      WantedBy=multi-user.target

# recipe
include: ["roost:ceph.yaml", "roost:parts/volumes.yaml"]
name: postgres
version: 1.0.0
packages: [postgresql-17]
services:
  - name: db
    units: [db.service]
    checks:
      - {unit: db.service, exec: [/usr/lib/postgresql/17/bin/pg_isready, --quiet], user: postgres, failures: 6}
    data: {path: /var/lib/postgresql, owner: postgres}
    timeouts: {start: 10m, stop: 2m}
state:
  - {path: /var/lib/postgresql, owner: postgres}
ports:
  - {port: 5432, unit: db.service}    # opens it in the host firewall
files:
  - path: /etc/db/hba.conf
    content: |
      local all postgres peer map=admins
      host all all samenet scram-sha-256
  - path: /etc/db/ident.conf
    content: |
      admins /^(admin|postgres|root)$ postgres
units:
  mask: [postgresql.service]    # Debian's own cluster, on the local disk
  define:
    db.service: |
      [Unit]
      Description=PostgreSQL
      [Service]
      Type=notify
      User=postgres
      WorkingDirectory=/var/lib/postgresql
      ExecStartPre=/bin/sh -ec 'test -d main && exit; rm -rf new; \
        /usr/lib/postgresql/17/bin/initdb --locale=C.UTF-8 --sync-method=syncfs new; mv new main; sync .'
      # The process ID in this file may be one of another host.
      ExecStartPre=/bin/rm -f main/postmaster.pid
      ExecStart=/usr/lib/postgresql/17/bin/postgres -D main -c listen_addresses=* \
        -c hba_file=/etc/db/hba.conf -c ident_file=/etc/db/ident.conf -c recovery_init_sync_method=syncfs
      KillMode=mixed
      KillSignal=SIGINT

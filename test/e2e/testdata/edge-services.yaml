# The shipped edge with service groups. Files in /run inject faults into web.
include: ["roost:edge.yaml"]
name: edge
version: 1.0.0
services:
  - name: web
    units: [web.service]
    standbyUnits: [web-standby.service]
    checks:
      - {unit: web.service, tcp: 8080}
      - {unit: web.service, exec: [/usr/bin/test, "!", -e, /run/web-unhealthy], every: 1s, failures: 2}
    timeouts: {stop: 3s}
    restarts: {most: 1}
  - {name: writer, units: [writer.service]}
  - {name: broken, units: [broken.service]}
  - {name: hang, units: [hang.service]}
ports:
  - {port: 8080, unit: web.service}
files:
  - path: /usr/libexec/web
    mode: 0755
    content: |
      #!/usr/bin/perl
      use IO::Socket::INET;
      $SIG{PIPE} = 'IGNORE';
      $SIG{TERM} = sub { exit unless -e '/run/web-hangs' };
      my $server = IO::Socket::INET->new(LocalPort => 8080, Listen => 64, ReuseAddr => 1) or die $!;
      while (1) { my $client = $server->accept or next; print $client "$ENV{ROOST_EPOCH}\n"; close $client }
  - path: /usr/libexec/writer
    mode: 0755
    content: |
      #!/bin/sh
      while date "+$ROOST_EPOCH %s%N" >>/var/lib/writer/log; do sleep 0.2; done
units:
  define:
    web.service: |
      [Service]
      ExecStart=/usr/libexec/web
    web-standby.service: |
      [Service]
      ExecStart=/usr/bin/sleep infinity
    writer.service: |
      [Service]
      StateDirectory=writer
      ExecStart=/usr/libexec/writer
    broken.service: |
      [Service]
      Type=oneshot
      RemainAfterExit=yes
      ExecStart=/usr/bin/test -e /run/repaired
    hang.service: |
      [Service]
      Type=oneshot
      RemainAfterExit=yes
      ExecStart=/usr/bin/systemctl kill --signal=STOP roost-guard.service

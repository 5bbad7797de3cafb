# Each try hangs in another way. Only in the last does systemd stop feeding the watchdog.
include: [edge-2.yaml]
name: edge
version: 5.0.0
update: {tries: 3, gateSeconds: 600}
files:
  - path: /usr/lib/hang.sh
    content: |
      echo >>/var/tries && sync
      case $(wc -l </var/tries) in
      1) echo '<2>hang: blocked boot' >/dev/kmsg && sleep infinity ;;
      2) echo '<2>hang: emergency mode' >/dev/kmsg && systemctl isolate emergency.target ;;
      3) echo 0 >/proc/sys/kernel/panic && echo c >/proc/sysrq-trigger ;;
      esac
units:
  enable: [hang.service]
  define:
    roost-trial.timer.d/50-sooner.conf: "[Timer]\nOnActiveSec=\nOnActiveSec=60s\n"
    hang.service: |
      [Unit]
      DefaultDependencies=no
      After=local-fs.target
      Before=sysinit.target
      [Service]
      Type=oneshot
      ExecStart=/bin/sh /usr/lib/hang.sh
      [Install]
      WantedBy=sysinit.target

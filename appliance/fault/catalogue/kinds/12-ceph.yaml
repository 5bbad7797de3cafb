- area: Ceph
  kinds:
    - id: ceph-not-ready
      title: Ceph does not start
      entity: host
      severity: major
      after: 5m
      means: Ceph fails at the same step again and again on this host.
      effect: Data on the disks of this host cannot be reached.
      remedy:
        - do: Read which step fails, and why.
          run: roost host health HOST
        - do: Read the warnings of Ceph.
          run: roost host logs HOST --component ceph --priority warning
      service: major
      holds: last
      causes: [filesystem-full, filesystem-read-only, disk-missing, disk-locked]

    - id: ceph-silent
      title: Ceph does not answer
      entity: ceph
      severity: critical
      after: 1m
      means: The monitor, which keeps the map of the storage, does not answer.
      effect: Programs that use stored data may go on for a while. Others cannot reach theirs.
      remedy:
        - do: Read the warnings of Ceph on the first controller.
          run: roost host logs HOST --component ceph --priority warning
        - do: If that does not help, restart this controller.
          run: roost host restart HOST --wait
      service: critical
      holds: all
      among: ceph
      causes: [host-offline, host-restart-late, ceph-not-ready, filesystem-full, filesystem-read-only]
      central: true

    - id: ceph-stopped
      title: Stored data cannot be reached
      entity: ceph
      severity: critical
      after: 1m
      means: Too many disks are away, so Ceph cannot read or write some of its data.
      effect: Applications and virtual machines that need this data hang.
      remedy:
        - do: Bring back the hosts and disks that are away.
          run: ceph osd tree
        - do: Do not wipe or remove any disk now.
      service: critical
      holds: all
      among: ceph
      causes: [host-offline, host-restart-late, disk-missing, disk-locked, ceph-disk-down, ceph-not-ready]

    - id: ceph-copies-missing
      title: Stored data has too few copies
      entity: ceph
      severity: major
      after: 10m
      means: Some data has fewer copies than it should have.
      effect: Everything works. If another disk fails, data may be lost.
      remedy:
        - do: Wait while Ceph makes new copies, and watch that the number falls.
          run: ceph status
        - do: If it does not fall for an hour, replace the disk that is away.
      holds: all
      among: ceph
      causes: [host-offline, host-restart-late, disk-missing, disk-locked, ceph-disk-down, ceph-not-ready]

    - id: ceph-disk-down
      title: Disk of Ceph is down
      entity: host/disk
      severity: major
      after: 5m
      quiet: 5m
      means: The service of one storage disk does not run.
      effect: Everything works, with one copy of the data fewer.
      remedy:
        - do: Push the disk in again.
        - do: Read why its service does not run.
          run: roost host logs HOST --component ceph --priority err
        - do: If the disk is dead, replace it, and set gone to true in its entry of the configuration.
          run: roost site config --edit
      holds: last
      causes: [ceph-not-ready, disk-locked]

    - id: ceph-full
      title: Storage is almost full
      entity: ceph
      severity: major
      limit: {value: 85, margin: 5, unit: "% used on the fullest disk"}
      worse: {severity: critical, limit: 95}
      means: At least one disk of Ceph has little space left.
      effect: At 95 %, all writing stops.
      remedy:
        - do: Delete data that nobody needs, or add a disk today.
          run: ceph df
        - do: To add a disk, name it in the site's configuration.
          run: roost site config --edit
      service: critical
      holds: all
      among: ceph
      holdsFrom: critical

    - id: ceph-monitor-down
      title: Monitor of Ceph is down
      entity: host
      severity: major
      after: 1m
      means: One of several monitors, which keep the map of the storage, does not answer.
      effect: Everything works. If more monitors fail, storage stops.
      remedy:
        - do: Bring this host back before you restart another one.
          run: roost host health HOST
      holds: all
      among: ceph
      causes: [ceph-not-ready]
      planned: true

    - id: ceph-damaged
      title: Stored data is damaged
      entity: ceph
      severity: major
      worse: {severity: critical, when: no whole copy is left of some data}
      means: Ceph compared its copies, and some of them differ.
      effect: Ceph uses the good copies. What has none cannot be read.
      ends: the data was repaired and checked again
      remedy:
        - do: Do not delete anything.
        - do: Look up which placement groups are damaged.
          run: ceph health detail
        - do: Repair each of them.
          run: ceph pg repair GROUP
        - do: Replace the disk if it has errors.
      service: critical
      holds: all
      among: ceph
      causes: [disk-failing, disk-errors]

    - id: ceph-slow
      title: Storage is slow
      entity: ceph
      severity: minor
      after: 5m
      quiet: 15m
      means: Some requests to Ceph wait longer than 30 seconds.
      effect: Applications and virtual machines are slow, or stop for moments.
      remedy:
        - do: Look up which disk is slow, because one slows down all others.
          run: ceph health detail
      service: minor
      causes: [disk-slow, disk-errors, disk-failing, link-errors, link-slow, ceph-copies-missing, ceph-stopped]

    - id: ceph-files-down
      title: Shared file system is down
      entity: ceph
      severity: critical
      after: 1m
      means: No server of the shared file system (CephFS) is active.
      effect: Programs that use shared files hang. The files are safe.
      remedy:
        - do: Bring back the host that served the file system.
          run: ceph fs status
        - do: If it is online, read the warnings of Ceph there.
          run: roost host logs HOST --component ceph --priority warning
      service: critical
      causes: [host-offline, host-restart-late, ceph-not-ready, ceph-silent, ceph-stopped]
      central: true

    - id: ceph-objects-down
      title: S3 storage does not answer
      entity: ceph
      severity: major
      after: 1m
      means: The gateway through which programs use S3 does not answer.
      effect: Programs cannot read or write objects. The objects are safe.
      remedy:
        - do: Read the warnings of Ceph on the first controller.
          run: roost host logs HOST --component ceph --priority warning
        - do: If that does not help, restart this controller.
          run: roost host restart HOST --wait
      service: major
      causes: [host-offline, host-restart-late, ceph-not-ready, ceph-silent, ceph-stopped]
      central: true

    - id: ceph-other
      title: Ceph reports a problem
      entity: ceph
      severity: minor
      worse: {severity: critical, when: Ceph calls it an error}
      after: 15m
      means: Ceph warns of something for which there is no other alarm.
      effect: The alarm quotes the warning, which says what may happen.
      remedy:
        - do: Read what Ceph says, and look its words up in Ceph's manual.
          run: ceph health detail
      service: critical

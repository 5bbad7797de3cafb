- area: Disks
  kinds:
    - id: disk-failing
      title: Disk is failing
      entity: host/disk
      severity: major
      means: The disk reports that it will fail soon, or that it has unreadable sectors.
      effect: The disk still works. When it fails, data that has no other copy is lost.
      ends: the disk is replaced
      remedy:
        - do: Order a disk of at least the same size today.
        - do: Back up the site.
          run: roost site backup FILE
        - do: Shut the host down before you replace the disk.
          run: roost host shutdown HOST --wait
      holds: last
      covers: true
      independent: true

    - id: disk-damaged
      title: Disk has new media damage
      entity: host/disk
      severity: warning
      limit: {value: 1, unit: new defects or errors in 7 days}
      means: The disk's count of reallocated sectors or of uncorrected errors has grown.
      effect: The disk works, but is more likely to fail.
      ends: the disk is replaced, or the counts have not grown for 7 days
      remedy:
        - do: Replace the disk at the next visit if the counts keep growing.
          run: roost host disks HOST

    - id: disk-worn
      title: Disk is worn
      entity: host/disk
      severity: warning
      limit: {value: 90, unit: "% of the rated writes used"}
      worse: {severity: minor, limit: 100}
      means: The disk has used most of its rated writes, or reached another limit of its design life.
      effect: The disk works, but becomes less reliable.
      ends: the disk is replaced
      remedy:
        - do: Plan to replace the disk at the next visit.

    - id: disk-health-unknown
      title: Disk health is unknown
      entity: host/disk
      severity: warning
      after: 30m
      means: The host cannot read the health of this disk. Many USB bridges, SD cards and RAID controllers do not provide it.
      effect: The disk works, but it may fail without warning.
      remedy:
        - do: Monitor the disk by other means, or replace it with one that reports its health.
        - do: If the release has no smartctl, lock and build its recipe again, then update the host.
        - do: To accept the risk, switch this kind of alarm off in the host's configuration.
          run: roost host config HOST

    - id: disk-errors
      title: Disk has read or write errors
      entity: host/disk
      severity: major
      quiet: 24h
      means: The disk failed to read or write at least three times within ten minutes.
      effect: Data on this disk may be corrupted.
      remedy:
        - do: At the next visit, check that the disk and its cable are firmly seated.
        - do: Read the errors in the kernel log.
          run: roost host logs HOST --component kernel --priority warning
        - do: If the errors recur, replace the disk.
      holds: last

    - id: disk-missing
      title: Disk is missing
      entity: host/disk
      severity: major
      after: 1m
      means: A configured disk is absent, or a disk behind a RAID controller has stopped responding.
      effect: Services that need this disk fail, or have lost a replica of their data.
      remedy:
        - do: Reseat the disk.
        - do: If it is still missing, replace it.
        - do: If Ceph used the disk, set gone to true in its configuration entry.
          run: roost site config --edit
      service: major
      holds: last
      covers: true
      causes: [disk-failing]

    - id: disk-slow
      title: Disk is slow
      entity: host/disk
      severity: minor
      limit: {value: 100, margin: 50, unit: ms for an average write}
      after: 10m
      quiet: 10m
      means: The write latency of this disk is high.
      effect: Everything that stores data on this disk is slow.
      remedy:
        - do: Move some workloads to another host.
        - do: Check the kernel log for disk errors.
          run: roost host logs HOST --component kernel --priority warning
      causes: [disk-errors]

    - id: disk-locked
      title: Encrypted disk cannot be unlocked
      entity: host/disk
      severity: critical
      after: 1m
      means: The host could not get this disk's key from the site.
      effect: The data on this disk is unavailable, but not lost.
      remedy:
        - do: Do not wipe the disk.
        - do: Check that the controllers are available, because they store the key.
          run: roost site status
        - do: Read the log to see why the disk was not unlocked.
          run: roost host logs HOST --component ceph --priority warning
      service: critical
      holds: last
      causes: [quorum-lost, store-damaged]

    - id: slot-damaged
      title: System slot is corrupted
      entity: host/slot
      severity: major
      means: The content of a system slot no longer matches its signed hash.
      effect: Reads of the corrupted blocks fail, and the host may not boot from this slot.
      ends: the slot has been rewritten
      remedy:
        - do: Install another release on this host, which rewrites the slot.
          run: roost update start RELEASE --only HOST
        - do: If it happens again, replace the disk.
      causes: [disk-failing, disk-errors]

- area: Disks
  kinds:
    - id: disk-failing
      title: Disk is failing
      entity: host/disk
      severity: major
      means: The disk reports that it will fail soon, or that it has unreadable sectors.
      effect: It still works. When it stops, what is only on this disk is lost.
      ends: the disk is replaced
      remedy:
        - do: Order a disk of at least the same size today.
        - do: Save a backup of the site.
          run: roost site backup FILE
        - do: Shut the host down before you replace the disk.
          run: roost host shutdown HOST --wait
      holds: last
      covers: true

    - id: disk-worn
      title: Disk is worn
      entity: host/disk
      severity: warning
      limit: {value: 90, unit: "% of the rated writes used"}
      worse: {severity: minor, limit: 100}
      means: The disk has used most of its rated writes, or reached another limit of its design life.
      effect: It works, but becomes less reliable from now on.
      ends: the disk is replaced
      remedy:
        - do: Plan a new disk for the next visit.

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
      effect: Data on this disk may be damaged.
      remedy:
        - do: Check at the next visit that the disk and its cable sit firmly.
        - do: Read which errors there were.
          run: roost host logs HOST --component kernel --priority warning
        - do: If errors come back, replace the disk.
      holds: last

    - id: disk-missing
      title: Disk is missing
      entity: host/disk
      severity: major
      after: 1m
      means: The host does not find a configured disk, or a disk behind a RAID controller stopped responding.
      effect: Services that need this disk do not work, or have lost a copy of their data.
      remedy:
        - do: Push the disk in again.
        - do: If it stays away, replace it.
        - do: If it was a disk of Ceph, set gone to true in its entry of the configuration.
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
      means: Writing to this disk takes much longer than usual.
      effect: Everything that stores data on this disk is slow.
      remedy:
        - do: Move some of the work to another host.
        - do: See whether the disk has errors, too.
          run: roost host logs HOST --component kernel --priority warning
      causes: [disk-errors]

    - id: disk-locked
      title: Encrypted disk cannot be opened
      entity: host/disk
      severity: critical
      after: 1m
      means: The host did not get the key of this disk, which the site keeps.
      effect: The data on this disk cannot be reached. It is not lost.
      remedy:
        - do: Do not wipe the disk.
        - do: Check that the site's controllers work, because they have the key.
          run: roost site status
        - do: Read why the disk was not opened.
          run: roost host logs HOST --component ceph --priority warning
      service: critical
      holds: last
      causes: [quorum-lost, store-damaged]

    - id: slot-damaged
      title: System slot is damaged
      entity: host/slot
      severity: major
      means: A system slot of the disk no longer holds exactly what was signed.
      effect: The host refuses to use the damaged part, and may not start from this slot.
      ends: the slot was written anew
      remedy:
        - do: Install another release on this host, which writes the slot anew.
          run: roost update start RELEASE --only HOST
        - do: If it happens again, replace the disk.
      causes: [disk-failing, disk-errors]

- area: Disks
  kinds:
    - id: disk-failing
      title: Disk is failing
      entity: host/disk
      severity: major
      means: The disk reports that it will fail soon.
      effect: It still works. When it stops, what is only on this disk is lost.
      ends: the disk is replaced
      remedy:
        - do: Order a disk of at least the same size today.
        - do: Save a backup of the site.
          run: roost site backup FILE
      holds: host
      covers: true
    - id: disk-missing
      title: Disk is missing
      entity: host/disk
      severity: major
      after: 1m
      means: The configuration names this disk, but the host does not find it.
      effect: Services that need this disk do not work.
      remedy:
        - do: Push the disk in again.
      service: major
      causes: [disk-failing]
- area: Storage
  kinds:
    - id: storage-full
      title: Storage is almost full
      entity: ceph
      severity: major
      limit: {value: 85, margin: 5, unit: "% used"}
      worse: {severity: critical, limit: 95}
      means: At least one disk of Ceph has little space left.
      effect: At 95 %, all writing stops.
      remedy:
        - do: Delete data that nobody needs, or add a disk today, before the disk that is full stops everything.
          run: ceph df
      service: critical
      holds: all
      holdsFrom: critical
      causes: [disk-missing]
      planned: true

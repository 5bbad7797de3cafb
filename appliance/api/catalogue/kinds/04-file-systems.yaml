- area: File systems
  kinds:
    - id: filesystem-full
      title: File system is almost full
      entity: host/filesystem
      severity: major
      limit: {value: 85, margin: 5, unit: "% used"}
      worse: {severity: critical, limit: 95}
      after: 1m
      quiet: 5m
      means: A file system has little space left.
      effect: When it is full, services on this host cannot write data.
      remedy:
        - do: Find what uses the space, and delete or move the pods and VMs among it.
          run: roost host disk-usage HOST
        - do: On a controller, delete releases that no host uses.
          run: roost release prune
        - do: Delete staged releases.
          run: roost update stage --discard
        - do: On a host with Ceph, delete its crash dumps.
          run: roost ceph prune HOST
        - do: As a last resort, reinstall the host, which erases its system disk.
          run: roost host reinstall HOST
      service: critical
      holds: last

    - id: filesystem-filling
      title: File system is filling up
      entity: host/filesystem
      severity: warning
      limit: {value: 24, margin: 24, below: true, unit: hours until it is full}
      means: More than 60 % is used, and at the current rate it will be full within a day.
      effect: Nothing is affected yet.
      remedy:
        - do: Find the service that is writing the data.
          run: roost host logs HOST --since 6h
      causes: [filesystem-full]

    - id: filesystem-files
      title: File system is low on inodes
      entity: host/filesystem
      severity: major
      limit: {value: 90, margin: 5, unit: "% of the inodes used"}
      worse: {severity: critical, limit: 98}
      means: The file system is close to its maximum number of files.
      effect: Creating files will soon fail, even if there is free space. Pods are evicted at 95 %.
      remedy:
        - do: Find the pod that creates many small files, and delete it.
          run: roost host disk-usage HOST
        - do: As a last resort, reinstall the host, which erases its system disk.
          run: roost host reinstall HOST
      service: critical
      holds: last

    - id: filesystem-read-only
      title: File system became read-only
      entity: host/filesystem
      severity: critical
      means: The kernel detected an error in a file system and stopped writing to it.
      effect: Services on this host cannot write data.
      remedy:
        - do: Restart the host once, which checks and repairs the file system.
          run: roost host restart HOST --wait
        - do: If it happens again, replace the disk.
      service: critical
      holds: host
      causes: [disk-failing, disk-errors, disk-missing]

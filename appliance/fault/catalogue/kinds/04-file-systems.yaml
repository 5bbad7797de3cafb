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
      effect: When it is full, services on this host can no longer save anything.
      remedy:
        - do: Delete or move files that nobody needs.
        - do: Find out what writes so much.
          run: roost host logs HOST --priority warning
      service: critical
      holds: last

    - id: filesystem-filling
      title: File system will be full tomorrow
      entity: host/filesystem
      severity: warning
      limit: {value: 24, margin: 24, below: true, unit: hours until it is full}
      means: More than 60 % is used, and the rest will not last a day if this goes on.
      effect: Nothing has stopped yet.
      remedy:
        - do: Find out now what writes so much.
          run: roost host logs HOST --since 6h
      causes: [filesystem-full]

    - id: filesystem-files
      title: File system has too many files
      entity: host/filesystem
      severity: major
      limit: {value: 95, margin: 5, unit: "% of the possible number of files"}
      worse: {severity: critical, limit: 98}
      means: The file system can hold only a certain number of files, and is close to it.
      effect: Soon no new file can be made, although there is space.
      remedy:
        - do: Delete small files in large numbers, usually old logs or caches.
      service: critical
      holds: last

    - id: filesystem-read-only
      title: File system became read-only
      entity: host/filesystem
      severity: critical
      means: The kernel found an error in a file system, and stopped writing to it.
      effect: Services on this host cannot save anything.
      remedy:
        - do: Copy what you need from this host to another place.
        - do: Restart the host once, which checks and repairs the file system.
          run: roost host restart HOST --wait
        - do: If it happens again, replace the disk.
      service: critical
      holds: host
      causes: [disk-failing, disk-errors, disk-missing]

- area: Controllers
  kinds:
    - id: quorum-lost
      title: Most controllers are down
      entity: site
      severity: critical
      after: 5s
      quiet: 30s
      means: Fewer than half of the site's controllers answer.
      effect: What runs goes on, but nothing can be changed. What a controller shows may be stale.
      remedy:
        - do: Switch one more controller on, and check its network cable.
          run: roost site status
        - do: Only if the others are lost for good, log in as admin on one that is left, and run this.
          run: roostd control alone
      service: critical
      holds: all
      among: controllers

    - id: quorum-at-risk
      title: No controller may fail now
      entity: site
      severity: major
      after: 1m
      means: One of the site's controllers is away.
      effect: Everything works. If another one fails, nothing can be changed.
      remedy:
        - do: Repair the controller that is away before you restart another one.
          run: roost site status
      holds: all
      among: controllers
      causes: [quorum-lost, host-offline, host-restart-late]

    - id: store-full
      title: Site's store is almost full
      entity: host
      severity: major
      limit: {value: 80, margin: 10, unit: "% used"}
      worse: {severity: critical, limit: 95}
      means: The controllers keep the site's records in a store of limited size. It is nearly full.
      effect: Soon no change can be saved, neither by you nor by Kubernetes.
      remedy:
        - do: Delete objects of Kubernetes that nobody needs, such as finished jobs.
          run: kubectl get jobs --all-namespaces
        - do: Read what the controller says about its store.
          run: roost host logs HOST --unit roost-control.service --priority warning
      service: critical
      holds: last
      holdsFrom: critical

    - id: store-slow
      title: Controller saves slowly
      entity: host
      severity: minor
      limit: {value: 0.25, margin: 0.125, unit: s for the slowest 1 % of changes}
      worse: {severity: major, limit: 1}
      after: 10m
      quiet: 10m
      means: The controller's disk is too slow or too busy for the site's records.
      effect: Commands take longer. Controllers may take over from each other for no reason.
      remedy:
        - do: Run fewer pods and virtual machines on this controller.
        - do: If it stays slow, give the controller a faster disk.
      causes: [disk-slow, disk-errors, disk-failing, cpu-busy]

    - id: store-unsteady
      title: Controllers keep taking over
      entity: site
      severity: minor
      quiet: 1h
      means: The controllers chose a new leader four times within 15 minutes.
      effect: Commands fail for some seconds each time.
      remedy:
        - do: Look for a bad cable between the controllers, or a slow disk in one of them.
          run: roost site status
      causes: [store-slow, link-unstable, link-errors, peer-unreachable]

    - id: store-damaged
      title: Controller's data is damaged
      entity: host
      severity: critical
      means: The controller cannot read its copy of the site's records, or it differs from the others.
      effect: This controller cannot take over. If it is the only one, nothing can be changed.
      remedy:
        - do: Do not restart the other controllers.
        - do: If there are others, remove this one from the site.
          run: roost host forget HOST
        - do: Then start it from the network, and approve it as a controller again.
          run: roost host approve HOST --personality controller --root-key FILE
        - do: If it is the only one, restore the site from its last backup.
          run: roost pxe serve --seed FILE --restore FILE
      service: critical
      holds: all
      among: controllers
      causes: [disk-failing, disk-errors, filesystem-read-only]

    - id: backup-old
      title: Site has no recent backup
      entity: site
      severity: minor
      limit: {value: 7, unit: days since the last good backup}
      worse: {severity: major, limit: 30}
      after: 30m
      means: No backup of the site has succeeded for days, or none has reached its target.
      effect: If the controllers are lost now, all changes since then are lost.
      remedy:
        - do: Save a backup now.
          run: roost site backup FILE
        - do: Read why the automatic ones fail.
          run: roost site status

    - id: daemon-stuck
      title: Roost's own service hung
      entity: host
      severity: major
      quiet: 6h
      means: The service roostd stopped answering twice within an hour, and was restarted.
      effect: Pods, virtual machines and storage go on. Changes reach this host late.
      remedy:
        - do: Save an archive of the logs for whoever maintains the release.
          run: roost support
        - do: Restart the host when it suits you.
          run: roost host restart HOST --wait
      holds: last
      causes: [memory-short, filesystem-full, filesystem-read-only]

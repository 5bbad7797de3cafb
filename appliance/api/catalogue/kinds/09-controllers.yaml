- area: Controllers
  kinds:
    - id: quorum-lost
      title: Site has lost quorum
      entity: site
      severity: critical
      after: 5s
      quiet: 30s
      means: A majority of the site's voters is unreachable.
      effect: Running workloads continue, but the site is read-only. Data from a controller may be stale.
      remedy:
        - do: Power on another controller, and check its network cable.
          run: roost site status
        - do: Only if the others are permanently lost, continue the site with a remaining controller.
          run: roost site recover-quorum --root-key FILE
      service: critical
      holds: all
      among: controllers

    - id: quorum-at-risk
      title: Quorum is at risk
      entity: site
      severity: major
      after: 1m
      means: One of the site's voters is unreachable.
      effect: Everything works. If another voter fails, the site loses quorum and becomes read-only.
      remedy:
        - do: Repair the unreachable controller before you restart another one.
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
      means: The store that holds the site's records is close to its size limit.
      effect: Writes by operators and by Kubernetes will soon fail.
      remedy:
        - do: Delete unneeded Kubernetes objects, such as finished jobs.
          run: kubectl get jobs --all-namespaces
        - do: Read the controller's warnings about its store.
          run: roost host logs HOST --unit roost-control.service --priority warning
      service: critical
      holds: last
      holdsFrom: critical

    - id: control-plane-memory-high
      title: Control plane needs much memory
      entity: host
      severity: major
      limit: {value: 50, margin: 10, unit: "% of its limit"}
      means: The data that roost-control.service holds in memory are approaching the limit of that unit.
      effect: At the limit the control plane restarts, and another controller takes over if there is one.
      remedy:
        - do: Stop programs that keep writing or listing large Kubernetes objects.
        - do: Check whether a voter lags behind, because the leader keeps its log for that voter.
          run: roost site status

    - id: store-slow
      title: Store writes are slow
      entity: host
      severity: minor
      limit: {value: 0.25, margin: 0.125, unit: s for the slowest 1 % of writes}
      worse: {severity: major, limit: 1}
      after: 10m
      quiet: 10m
      means: The controller's disk is too slow or too busy for the store.
      effect: Commands take longer, and needless failovers may occur.
      remedy:
        - do: Run fewer pods and VMs on this controller.
        - do: If writes stay slow, give the controller a faster disk.
      causes: [disk-slow, disk-errors, disk-failing, cpu-busy]

    - id: store-unsteady
      title: Frequent leader elections
      entity: site
      severity: minor
      quiet: 1h
      means: The controllers elected a new leader four times within 15 minutes.
      effect: Commands fail for a few seconds during each election.
      remedy:
        - do: Check for a bad network link between the controllers, or a slow disk in one of them.
          run: roost site status
      causes: [store-slow, link-unstable, link-errors, peer-unreachable]

    - id: store-damaged
      title: Controller's store is corrupted
      entity: host
      severity: critical
      means: The controller cannot read its replica of the store, or the replica differs from the others.
      effect: This controller cannot become active. If it is the only one, no changes are possible.
      remedy:
        - do: Do not restart the other controllers.
        - do: If there are other controllers, remove this one from the site.
          run: roost host forget HOST
        - do: Then boot it from the network, and approve it as a controller again.
          run: roost host approve HOST --personality controller --root-key FILE
        - do: If it is the only controller, restore the site from its last backup.
          run: roost pxe serve --seed FILE --restore FILE
      service: critical
      holds: all
      among: controllers
      causes: [disk-failing, disk-errors, filesystem-read-only]

    - id: backup-old
      title: Site has no recent backup
      entity: site
      severity: minor
      limit: {value: 7, unit: days since the last off-site backup}
      worse: {severity: major, limit: 30}
      after: 30m
      means: >-
        No backup has reached a target, the hub or an operator for days. A site with workloads reports the lack of a
        first one at once. Without a target or hub, the severity does not rise.
      effect: If the site is lost now, all changes since that backup are lost. Without one, it cannot be restored.
      remedy:
        - do: Set up a target for the backups, if the site has none.
          run: roost backup setup LOCATION
        - do: Otherwise check why the uploads fail.
          run: roost site status
        - do: Until then, download a backup.
          run: roost site backup FILE
      causes: [backup-upload-failed]

    - id: backup-upload-failed
      title: Backups do not leave the site
      entity: site
      severity: minor
      limit: {value: 3, unit: missed uploads}
      after: 30m
      means: >-
        The hourly backups do not reach the target, or it has refused the first one. On a site without a target, the
        daily backups do not reach the hub.
      effect: If the site is lost now, all changes since the last upload are lost.
      remedy:
        - do: Show why the uploads fail, and fix that; the site retries by itself.
          run: roost site status
        - do: If the target or its password has changed, set it up again.
          run: roost backup setup LOCATION
      causes: [data-restore-needed, site-replaced]

    - id: backup-incomplete
      title: Backups miss OpenStack's databases
      entity: site
      severity: minor
      limit: {value: 1, unit: days since the last dump of the databases}
      after: 2h
      means: The backups of the site contain no dump of OpenStack's databases, or only an old one.
      effect: If the databases are lost now, OpenStack forgets all changes since the last dump.
      remedy:
        - do: Check why the dump fails, and whether OpenStack's control plane is running.
          run: roost site status
        - do: Then back up the site.
          run: roost site backup FILE

    - id: data-backup-missing
      title: Data has no backups
      entity: site
      severity: minor
      after: 30m
      means: The site can have VMs, volumes, files or buckets, but backup.data is not set, or is read-only.
      effect: If this data is deleted or the site is destroyed, Roost cannot restore it.
      remedy:
        - do: Unless this site is a drill, set up a target for the backups.
          run: roost backup setup LOCATION
        - do: If the data needs no backups, or has others, disable this alarm.
          run: roost alarm disable data-backup-missing --reason unneeded

    - id: recovery-kit-outdated
      title: Recovery kit is outdated
      entity: site
      severity: warning
      after: 10m
      means: A target of the backups or its credentials have changed since the last recovery kit was written.
        Otherwise, the controller that signed it has left the site.
      effect: If the site is destroyed, that kit leads to older backups, or to none. An export does not trust the
        kit of a former controller.
      remedy:
        - do: Write a new kit, and keep it outside the site.
          run: roost backup kit

    - id: data-backup-failed
      title: Backup of data failed
      entity: site
      severity: minor
      means: The last backup or verification of data has failed, or no backup has completed for two days.
      effect: If a VM or a volume is lost now, its recent changes may be lost too.
      remedy:
        - do: Show the failures.
          run: roost backup status
        - do: Fix their cause, and back up again.
          run: roost backup run
        - do: If a verification has failed, repeat it after that backup.
          run: roost backup verify

    - id: data-backup-late
      title: Frequent backup is late
      entity: site
      severity: minor
      means: An item has had no backup for twice its interval and 15 minutes. Or it cannot be saved so often.
      effect: If the item is lost now, more of its changes are lost than its interval allows.
      remedy:
        - do: Show the failures, and any job that the backups wait for.
          run: roost backup status
        - do: If the item cannot be saved so often, give it a longer interval in backup.data.every.
          run: roost site config --edit

    - id: data-backup-lock
      title: Locks of backups are not extended
      entity: site
      severity: major
      means: The site has failed to extend the locks of its backups, or has missed a quarter of their period.
      effect: When the locks end, anybody with the site's access key can delete the backups.
      remedy:
        - do: Show the end of the locks, and the reason.
          run: roost backup status
        - do: Let the key set locks in the bucket, and back up again.
          run: roost backup run

    - id: data-backup-incomplete
      title: Backups miss some data
      entity: site
      severity: warning
      means: The site may have data that its backups of data cannot contain.
      effect: This data cannot be restored from them.
      remedy:
        - do: Back it up in another way, and then add it to backup.data.exclude.
          run: roost site config --edit
        - do: For undeclared data, add its directory to state in the recipe, or give its pod a claim.

    - id: data-restore-needed
      title: Data must be restored
      entity: site
      severity: major
      means: A site with backups of data was restored to a new machine, or its Ceph was rebuilt empty.
      effect: Service groups with a volume do not start, other workloads have no data, and no backup is made.
      remedy:
        - do: Restore the data once Ceph is ready, which on a new machine needs roost ceph rebuild.
          run: roost backup restore --all
        - do: To continue without items that fail, add them to backup.data.exclude, and repeat the restore.
          run: roost site config --edit
        - do: If the target is lost too, remove backup.data, and then set up an empty location.
          run: roost site config --edit

    - id: daemon-stuck
      title: Roost daemon hung
      entity: host
      severity: major
      quiet: 6h
      means: The roostd service hung or crashed twice within an hour, and was restarted.
      effect: Pods, VMs and storage keep running. Changes reach this host with a delay.
      remedy:
        - do: Collect a support bundle for the maintainer of the release.
          run: roost support
        - do: Restart the host at a convenient time.
          run: roost host restart HOST --wait
      holds: last
      causes: [memory-short, filesystem-full, filesystem-read-only]

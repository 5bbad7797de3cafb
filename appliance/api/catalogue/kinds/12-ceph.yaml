- area: Ceph
  kinds:
    - id: ceph-not-ready
      title: Ceph does not start
      entity: host
      severity: major
      after: 5m
      means: Ceph repeatedly fails at the same startup step on this host.
      effect: Data on this host's disks is unavailable.
      remedy:
        - do: Show the failing step and the reason.
          run: roost host health HOST
        - do: Read the Ceph warnings.
          run: roost host logs HOST --component ceph --priority warning
      service: major
      holds: last
      causes: [filesystem-full, filesystem-read-only, disk-missing, disk-locked]

    - id: ceph-upgrade-pending
      title: Upgrade of Ceph is not confirmed
      entity: ceph
      severity: major
      means: A host has committed a release with a new major version of Ceph, and keeps its daemons stopped.
      effect: The data is unchanged. It is unavailable while half of the monitors or more are stopped.
      remedy:
        - do: When the update has ended, start the new version, which cannot be undone.
          run: roost update finish
        - do: Or return the hosts to the previous version.
          run: roost update undo

    - id: ceph-silent
      title: Ceph is not responding
      entity: ceph
      severity: critical
      after: 1m
      means: The Ceph monitor, which maintains the cluster map, does not respond.
      effect: Connected clients may continue for a while. New clients cannot access their data.
      remedy:
        - do: Read the Ceph warnings on the controllers.
          run: roost host logs HOST --component ceph --priority warning
        - do: If that does not help, restart this controller.
          run: roost host restart HOST --wait
      service: critical
      holds: all
      among: ceph
      causes: [host-offline, host-restart-late, ceph-not-ready, filesystem-full, filesystem-read-only]
      central: true

    - id: ceph-stopped
      title: Ceph data is unavailable
      entity: ceph
      severity: critical
      after: 1m
      means: Too many OSDs are down, so Ceph cannot read or write some of its data.
      effect: Applications and VMs that need this data hang.
      remedy:
        - do: Bring the unavailable hosts and disks back online.
          run: ceph osd tree
        - do: Do not wipe or remove any disk now.
      service: critical
      holds: all
      among: ceph
      causes: [host-offline, host-restart-late, disk-missing, disk-locked, ceph-disk-down, ceph-not-ready,
               ceph-server-needed]

    - id: ceph-copies-missing
      title: Ceph data is degraded
      entity: ceph
      severity: major
      after: 10m
      means: Some data has fewer replicas than configured.
      effect: Everything works. If another disk fails, data may be lost.
      remedy:
        - do: Wait for Ceph to recover, and check that the number of degraded objects decreases.
          run: ceph status
        - do: If it does not decrease for an hour, replace the missing disk.
      holds: all
      among: ceph
      causes: [host-offline, host-restart-late, disk-missing, disk-locked, ceph-disk-down, ceph-not-ready]

    - id: ceph-disk-down
      title: Ceph OSD is down
      entity: host/disk
      severity: major
      after: 5m
      quiet: 5m
      means: The OSD of one storage disk is not running.
      effect: Everything works, but the data has one replica fewer.
      remedy:
        - do: Reseat the disk.
        - do: Read the log to see why the OSD is not running.
          run: roost host logs HOST --component ceph --priority err
        - do: If the cause is fixed, start the OSD without waiting for its next attempt.
          run: roost ceph restart-osd HOST OSD
        - do: If the disk works but the OSD is damaged, create it again from the other replicas.
          run: roost ceph recreate-osd HOST OSD
        - do: If the disk has failed, replace it and set gone to true in its configuration entry.
          run: roost site config --edit
      holds: last
      causes: [ceph-not-ready, disk-locked]

    - id: ceph-full
      title: Storage is almost full
      entity: ceph
      severity: major
      limit: {value: 85, margin: 5, unit: "% used on the fullest disk"}
      worse: {severity: critical, limit: 95}
      means: At least one Ceph disk has little space left.
      effect: All writes stop at 95 %.
      remedy:
        - do: Delete unneeded data, or add a disk today.
          run: ceph df
        - do: If writes have stopped and nothing can be deleted, allow 2 % more for an hour.
          run: roost ceph raise-full-ratio
        - do: To add a disk, list it in the site's configuration.
          run: roost site config --edit
      service: critical
      holds: all
      among: ceph
      holdsFrom: critical

    - id: ceph-monitor-down
      title: Ceph monitor is down
      entity: host
      severity: major
      after: 1m
      means: One of several Ceph monitors is not in the quorum.
      effect: Everything works while the others have a majority. If another monitor fails, storage stops.
      remedy:
        - do: Restore this monitor before you restart another host.
          run: roost host health HOST
        - do: Read the monitor's warnings, and check the network and the clocks of the hosts with monitors.
          run: roost host logs HOST --component ceph --priority warning
        - do: If its database is damaged, replace that with a copy from the other monitors.
          run: roost ceph reset-monitor HOST
      holds: all
      among: ceph
      causes: [ceph-monitor-full, ceph-monitors-lost]

    - id: ceph-monitor-full
      title: Ceph monitor is out of space
      entity: host
      severity: major
      means: The state partition of a host with a Ceph monitor has 5 % of free space or less.
      effect: The monitor does not start at 2 %, and stops on a full disk. Storage stops when half of the monitors have stopped.
      remedy:
        - do: Delete Ceph's crash dumps and former databases, and the monitor recovers once it has space.
          run: roost ceph prune HOST
        - do: Delete unused releases, and then pods and VMs with local data on this host.
          run: roost release prune --keep 1
        - do: If Ceph is recovering, let it finish, because a monitor keeps all maps until then.
          run: ceph status

    - id: ceph-monitors-lost
      title: Ceph monitors are lost
      entity: ceph
      severity: critical
      after: 1m
      means: Too many monitors have lost their databases or left the site, so the others cannot form a quorum.
      effect: Storage is unavailable. The data on the OSDs is intact, and no new cluster is created.
      remedy:
        - do: Start the hosts with monitors that are only switched off.
        - do: If that does not help, restore the monitors.
          run: roost ceph rebuild --wait
        - do: Do not wipe or remove any disk now.
      service: critical

    - id: ceph-damaged
      title: Ceph data is inconsistent
      entity: ceph
      severity: major
      worse: {severity: critical, when: some data has no intact replica}
      means: A scrub found replicas that differ.
      effect: Ceph uses the intact replicas. Data without one cannot be read.
      ends: the data has been repaired and scrubbed again
      remedy:
        - do: Do not delete anything.
        - do: List the inconsistent placement groups.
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
      means: Some Ceph requests take longer than 30 seconds.
      effect: Applications and VMs are slow, or stall briefly.
      remedy:
        - do: Identify the slow disk, because it slows down all others.
          run: ceph health detail
      service: minor
      causes: [disk-slow, disk-errors, disk-failing, link-errors, link-slow, ceph-copies-missing, ceph-stopped]

    - id: ceph-files-down
      title: Shared file system is down
      entity: ceph
      severity: critical
      after: 1m
      means: The shared file system (CephFS) has no active metadata server.
      effect: Programs that use shared files hang. The files are safe.
      remedy:
        - do: Restore the host that served the file system.
          run: ceph fs status
        - do: If it is online, read its Ceph warnings.
          run: roost host logs HOST --component ceph --priority warning
      service: critical
      causes: [host-offline, host-restart-late, ceph-not-ready, ceph-silent, ceph-stopped]
      central: true

    - id: ceph-objects-down
      title: S3 gateway is down
      entity: ceph
      severity: major
      after: 1m
      means: The S3 gateway of a controller does not respond.
      effect: Its clients cannot read or write objects, unless the site address has another gateway. The objects are safe.
      remedy:
        - do: Read the Ceph warnings on the controller with that gateway.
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
      worse: {severity: critical, when: Ceph reports it as an error}
      after: 15m
      means: Ceph reports a health warning that no other alarm covers.
      effect: The impact depends on the warning, which the alarm quotes.
      remedy:
        - do: Show the health details, and look them up in the Ceph documentation.
          run: ceph health detail
      service: critical

- area: Redundancy of Ceph
  kinds:
    - id: ceph-too-few-hosts
      title: Too few hosts or disks for Ceph
      entity: ceph
      severity: major
      after: 5m
      means: The hosts and disks of Ceph cannot hold as many replicas as copies asks for.
      effect: The data has fewer replicas than configured, and Ceph cannot restore them by itself.
      remedy:
        - do: Add the host or the disks that the alarm asks for, or lower copies to the number that it names.
          run: roost site config --edit
      causes: [host-offline, host-restart-late, disk-missing, ceph-disk-refused]

    - id: ceph-not-redundant
      title: Ceph depends on single hosts
      entity: ceph
      severity: minor
      after: 5m
      means: Several hosts have OSDs, but they are too few or too small to have one replica each.
      effect: Everything works. If one host fails, reads and writes may wait until it returns.
      remedy:
        - do: Add the host or the disks that the alarm asks for, and the replicas move by themselves.
          run: roost site config --edit
      causes: [host-offline, host-restart-late, ceph-host-down, ceph-disk-down]

    - id: ceph-host-down
      title: All OSDs of a host are down
      entity: ceph
      severity: major
      after: 2m
      means: Ceph cannot reach any OSD of one of its hosts.
      effect: The data has fewer replicas until the host returns, or other hosts have taken them over.
      remedy:
        - do: Restore the host, or its connection to Ceph's networks.
          run: roost host health HOST
        - do: If the host is lost, remove it and its OSDs.
          run: roost host forget HOST
      causes: [host-offline, host-restart-late, ceph-not-ready, ceph-disk-down]

    - id: ceph-no-standby
      title: Ceph daemon has no standby
      entity: ceph
      severity: minor
      after: 5m
      means: Several controllers run Ceph, but only one has a working manager or metadata server.
      effect: Everything works. If that controller fails, the shared file system or Ceph's metrics stop.
      remedy:
        - do: Find the controllers on which Ceph is not ready, and restore them.
          run: roost host list
      causes: [host-offline, host-restart-late, ceph-not-ready]

    - id: ceph-clock-skew
      title: Clocks of Ceph monitors differ
      entity: ceph
      severity: major
      after: 2m
      means: The clocks of the hosts with Ceph monitors are more than 50 ms apart.
      effect: A larger offset makes the monitors lose their quorum, and clients fail to authenticate.
      remedy:
        - do: Correct the time servers (ntp) in the site's configuration, and allow UDP port 123 between the controllers.
          run: roost site config --edit
        - do: Show the offset of each monitor.
          run: ceph time-sync-status
      causes: [clock-apart, clock-unsynchronised]

    - id: ceph-client-unencrypted
      title: Client of Ceph does not encrypt
      entity: ceph
      severity: minor
      after: 5m
      means: The clients that the alarm names use msgr1, which has no encryption. Usually they are the kernel's.
      effect: >-
        Their data crosses the network as plain text, and Ceph cannot require encryption. A client that connected after
        the requirement loses its access when an OSD restarts.
      remedy:
        - do: On each client, map the images and mount CephFS again with ms_mode=secure, which needs Linux 5.11.
        - do: If the address is that of a host of the site, restart that host.
          run: roost host list

    - id: ceph-disk-refused
      title: Disk for Ceph is not blank
      entity: host/disk
      severity: major
      means: A configured disk contains other data, an OSD of another cluster, or an OSD that was purged.
      effect: The disk is left untouched, and Ceph does not use it.
      remedy:
        - do: Correct the path in the disk's entry, or set wipe to true there to erase the disk.
          run: roost site config --edit

    - id: ceph-retire-blocked
      title: Ceph disk cannot be retired
      entity: host/disk
      severity: minor
      after: 1m
      means: A disk has leave set, but the other disks are too few or too small for its data.
      effect: The disk stays in the cluster, and no data is lost.
      remedy:
        - do: Add disks, lower copies to the number that the alarm names, or remove leave from the disk's entry.
          run: roost site config --edit

    - id: ceph-recovery-space-low
      title: Ceph has no room for a recovery
      entity: ceph
      severity: warning
      after: 15m
      quiet: 15m
      means: If one disk failed, its data would fill the remaining ones to more than 80 %.
      effect: Everything works. After such a failure, the data has one replica fewer until the disk is replaced.
      remedy:
        - do: Delete data, or add a disk to the host that the alarm names.
          run: roost site config --edit
      causes: [ceph-full]

    - id: ceph-recovery-blocked
      title: Recovery of Ceph does not fit
      entity: ceph
      severity: major
      after: 5m
      means: An OSD is down and its data would overfill the remaining disks, so Roost has set its flag noout.
      effect: Ceph does not restore the missing replicas. If another disk fails, I/O may stop.
      remedy:
        - do: Repair the OSD, delete data, or add a disk, after which the flag is cleared.
          run: roost site config --edit
      causes: [host-offline, host-restart-late]

    - id: ceph-single-copy
      title: Ceph runs on one of two servers
      entity: ceph
      severity: major
      means: The other server is away or recovering, and ceph.singleCopyWrites lets this one continue alone.
      effect: New writes have one copy. If this server fails, I/O waits for it; if its disk fails, they are lost.
      remedy:
        - do: Start or repair the other server, and leave this one running until recovery has ended.
          run: roost site status

    - id: ceph-server-needed
      title: Ceph waits for one of two servers
      entity: ceph
      severity: critical
      after: 1m
      means: An OSD is down. Its server is neither fenced nor locked, or the other one does not have all data.
      effect: I/O waits.
      remedy:
        - do: Start the server, or repair its OSD.
          run: roost host health HOST
        - do: If only its disk has failed, lock it, so that the other continues alone.
          run: roost host lock HOST
        - do: If it is switched off and has no fence, confirm that.
          run: roost host fence HOST --is-off

    - id: ceph-classes-mixed
      title: Ceph pools mix device classes
      entity: ceph
      severity: warning
      after: 5m
      means: Ceph has disks of several classes, such as hard disks and SSDs, and its pools use all of them.
      effect: Most data is on the largest disks, and writes are as slow as the slowest.
      remedy:
        - do: Set ceph.deviceClass to the class for the pools, or to any to accept the mix.
          run: roost site config --edit

    - id: ceph-class-blocked
      title: Ceph pool cannot move to its class
      entity: ceph
      severity: minor
      after: 5m
      means: The disks of a pool's configured class are too few or too small for it, or no such pool exists.
      effect: The data stays on its present disks.
      remedy:
        - do: Add disks of that class, or correct ceph.deviceClass and ceph.poolClasses.
          run: roost site config --edit
      causes: [host-offline, host-restart-late, ceph-disk-down]

    - id: ceph-memory-low
      title: Ceph OSDs have little memory
      entity: host
      severity: warning
      retired: true
      means: Release 0.4 raised it while the OSDs of an older site had less memory than suits their host.
      effect: There is none, because the OSDs get that memory as soon as it fits.
      remedy:
        - do: See whether that waits, and why.
          run: roost site status

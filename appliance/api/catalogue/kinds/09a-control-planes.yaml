- area: Services of controllers
  kinds:
    - id: control-plane-down
      title: Control plane is not in service
      entity: host
      severity: major
      after: 2m
      means: The host runs, but roost-control.service has stopped or cannot join the other controllers.
      effect: This host cannot vote or become the active controller.
      remedy:
        - do: Read the log of the control plane.
          run: roost host logs HOST --unit roost-control.service --priority warning
        - do: Check that the other controllers have quorum.
          run: roost site status
      causes: [store-damaged, filesystem-full, filesystem-read-only]

    - id: site-address-lost
      title: Site address is not assigned
      entity: host
      severity: major
      after: 10s
      means: Another machine uses the site address (virtual IP), or the active controller has no interface in its subnet.
      effect: Clients of that address cannot connect, or reach the wrong machine.
      remedy:
        - do: Give the other machine another address, or correct addresses in the site's configuration.
          run: roost site config --edit
      service: major
      causes: [control-plane-down]

    - id: site-port-unavailable
      title: Port on site address is unavailable
      entity: host
      severity: major
      after: 30s
      means: The active controller cannot listen on a port that it forwards to Kubernetes, Ceph or OpenStack.
      effect: That service is unreachable at the site address. It is still reachable at the hosts that run it.
      remedy:
        - do: Find the port in the log, and stop the pod or service group that occupies it.
          run: roost host logs HOST --unit roost-control.service --priority warning
        - do: In the meantime, switch over to another controller.
          run: roost site handover
      service: major
      causes: [control-plane-down]

    - id: store-disk-full
      title: Controller is low on disk space
      entity: host
      severity: major
      after: 1m
      means: The file system that holds the site's store has too little free space.
      effect: This controller accepts no more releases. When the disk is full, its store stops.
      remedy:
        - do: Delete releases that no host uses.
          run: roost release prune --keep 1
      causes: [filesystem-full, filesystem-read-only]

    - id: depot-incomplete
      title: Controller is missing releases
      entity: host
      severity: minor
      after: 15m
      means: This controller cannot replicate all of the site's releases from the other controllers.
      effect: If it becomes the active controller, hosts wait for those releases.
      remedy:
        - do: Read the log to see why replication fails.
          run: roost host logs HOST --unit roost-control.service --priority warning
      causes: [store-disk-full, filesystem-full, control-plane-down]

    - id: store-rolled-back
      title: Store was restored from a backup
      entity: host
      severity: major
      means: The controller could not read the site's store, or replaces a lost one. It restored a backup.
      effect: Changes after that backup are lost.
      ends: a day has passed
      remedy:
        - do: Check hosts, operators and configuration, and repeat the changes that were lost.
          run: roost audit
        - do: Unless the controller is a replacement, check its disk.
          run: roost host health HOST
      independent: true

    - id: operation-stuck
      title: Operation cannot continue
      entity: site/operation
      severity: major
      after: 1m
      means: A host cannot finish joining or leaving, or a Ceph rebuild, Ceph upgrade or secret rotation is stalled.
      effect: No data is lost, and the operation resumes by itself. Until then the site may have less redundancy.
      remedy:
        - do: Read what blocks the operation, and run the command that is named there.
          run: roost site status

    - id: removed-host-running
      title: Forgotten host is running
      entity: machine
      severity: minor
      after: 30s
      means: A host that was removed with roost host forget still tries to report to the site.
      effect: The site and Ceph refuse it, but its pods may still run, and it keeps its IP addresses.
      remedy:
        - do: Power the machine off.
        - do: To use it again, boot it from the network, and approve it with --wipe.
          run: roost host list

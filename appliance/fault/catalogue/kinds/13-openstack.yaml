- area: OpenStack
  kinds:
    - id: openstack-not-ready
      title: OpenStack does not start
      entity: host
      severity: major
      after: 5m
      means: OpenStack fails at the same step again and again on this host.
      effect: Virtual machines of this host may be down, and new ones do not start.
      remedy:
        - do: Read which step fails, and why.
          run: roost host health HOST
        - do: Read the warnings of OpenStack.
          run: roost host logs HOST --component openstack --priority warning
      service: major
      holds: last
      causes: [ceph-stopped, ceph-not-ready, filesystem-full, filesystem-read-only, openstack-database-down]

    - id: openstack-silent
      title: OpenStack does not answer
      entity: openstack/service
      severity: major
      worse: {severity: critical, when: nobody can sign in (Keystone)}
      after: 1m
      means: The API of one of OpenStack's services does not answer.
      effect: Running virtual machines go on. Changes that need this service fail.
      remedy:
        - do: Read the warnings of OpenStack on the first controller.
          run: roost host logs HOST --component openstack --priority warning
        - do: If that does not help, restart this controller.
          run: roost host restart HOST --wait
      service: major
      causes: [host-offline, host-restart-late, openstack-not-ready, openstack-database-down, openstack-queue-stuck]
      central: true

    - id: openstack-database-down
      title: OpenStack's database is down
      entity: openstack
      severity: critical
      after: 30s
      means: The database, in which all services keep their records, does not answer.
      effect: Running virtual machines go on. Nothing can be changed in OpenStack.
      remedy:
        - do: Check that the controller's disk is not full.
          run: roost host health HOST
        - do: Read the last lines of the database.
          run: roost host logs HOST --unit openstack-database.service
        - do: If that does not help, restart this controller.
          run: roost host restart HOST --wait
      service: critical
      causes: [host-offline, host-restart-late, filesystem-full, filesystem-read-only, memory-exhausted]
      central: true

    - id: openstack-queue-stuck
      title: OpenStack's services do not hear each other
      entity: openstack
      severity: major
      after: 5m
      quiet: 5m
      means: Messages between OpenStack's services wait, and nobody reads them.
      effect: Running virtual machines go on. New ones do not start.
      remedy:
        - do: Read the last lines of the message queue.
          run: roost host logs HOST --unit openstack-queue.service
        - do: If that does not help, restart this controller.
          run: roost host restart HOST --wait
      service: major
      causes: [host-offline, host-restart-late, openstack-database-down, memory-exhausted]
      central: true

    - id: hypervisor-down
      title: Host starts no virtual machines
      entity: host
      severity: major
      after: 1m
      means: The host is online, but OpenStack's compute service there does not answer.
      effect: Running virtual machines go on. They cannot be changed, and new ones do not start here.
      remedy:
        - do: Read the last lines of the compute service.
          run: roost host logs HOST --unit openstack-nova-compute.service
        - do: If that does not help, restart the host.
          run: roost host restart HOST --wait
      service: major
      holds: last
      causes: [openstack-not-ready, openstack-queue-stuck, openstack-database-down]

    - id: network-agent-down
      title: Virtual networks are not updated
      entity: host
      severity: major
      after: 1m
      means: The service that sets up virtual networks on this host does not answer.
      effect: Existing connections go on. New virtual machines get no network here.
      remedy:
        - do: Read its last lines before you change anything.
          run: roost host logs HOST --unit openstack-ovn-controller.service
        - do: If that does not help, restart the host.
          run: roost host restart HOST --wait
      service: major
      holds: last
      causes: [openstack-not-ready]

    - id: provider-network-cut
      title: Virtual machines lost an outside network
      entity: openstack/network
      severity: major
      after: 1m
      means: No host has a working cable to a physical network that virtual machines use.
      effect: These virtual machines cannot be reached from outside.
      remedy:
        - do: Check the cables and the VLAN of this network.
          run: openstack network show NAME
      service: major
      causes: [link-down, host-offline]

    - id: machine-failed
      title: Virtual machine is down
      entity: openstack/machine
      severity: major
      after: 1m
      means: The virtual machine failed or stopped, and nobody asked for it.
      effect: Whatever runs in this virtual machine is down.
      remedy:
        - do: Start it again.
          run: openstack server start SERVER
        - do: If it fails again, read the reason.
          run: openstack server show SERVER
      service: major
      causes: [host-offline, host-restart-late, hypervisor-down, ceph-stopped, memory-exhausted]

    - id: machine-stranded
      title: Virtual machine has no host
      entity: openstack/machine
      severity: critical
      after: 5m
      means: The host of this virtual machine is offline, and no other host could start it.
      effect: Whatever runs in this virtual machine is down.
      remedy:
        - do: Bring its host back, or free memory on another host.
          run: roost host list
      service: critical
      causes: [host-offline, host-restart-late]
      planned: true

    - id: machine-change-long
      title: Change of a virtual machine takes long
      entity: openstack/machine
      severity: minor
      after: 15m
      means: The virtual machine is being started, moved, resized or rebuilt, and does not get ready.
      effect: It may be slow or away until the change ends.
      remedy:
        - do: Look up how far the change is.
          run: openstack server migration list --server SERVER
        - do: Wait as long as data still moves, and abort the change when it does not.
      causes: [openstack-queue-stuck, hypervisor-down, ceph-slow, ceph-stopped, link-slow]

    - id: machine-unconfirmed
      title: Change of a virtual machine needs confirmation
      entity: openstack/machine
      severity: warning
      after: 24h
      means: The virtual machine was resized or moved, and OpenStack waits for your answer.
      effect: It works, but takes up space on two hosts.
      remedy:
        - do: Check that the virtual machine works, then confirm the change.
          run: openstack server resize confirm SERVER
        - do: Or undo the change.
          run: openstack server resize revert SERVER

    - id: machines-together
      title: Virtual machines share one host
      entity: openstack/group
      severity: minor
      after: 10m
      means: These virtual machines should run on different hosts, but run on the same one.
      effect: They work. If the host fails, all of them are down.
      remedy:
        - do: Look up which virtual machines belong to the group.
          run: openstack server group show GROUP
        - do: Move one of them when another host has room.
          run: openstack server migrate SERVER --live-migration
      causes: [host-offline]

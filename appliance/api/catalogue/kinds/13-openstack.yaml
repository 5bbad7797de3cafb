- area: OpenStack
  kinds:
    - id: openstack-not-ready
      title: OpenStack does not start
      entity: host
      severity: major
      after: 5m
      means: OpenStack repeatedly fails at the same startup step on this host.
      effect: VMs on this host may be down, and new ones do not start.
      remedy:
        - do: Show the failing step and the reason.
          run: roost host health HOST
        - do: Read the OpenStack warnings.
          run: roost host logs HOST --component openstack --priority warning
      service: major
      holds: last
      causes: [ceph-stopped, ceph-not-ready, filesystem-full, filesystem-read-only, openstack-database-down]

    - id: openstack-silent
      title: OpenStack API is down
      entity: openstack/service
      severity: major
      worse: {severity: critical, when: authentication (Keystone) is down}
      after: 1m
      means: The API of an OpenStack service does not respond.
      effect: Running VMs continue. Operations that need this service fail.
      remedy:
        - do: Read the OpenStack warnings on the controller that runs it.
          run: roost host logs HOST --component openstack --priority warning
        - do: If that does not help, restart this controller.
          run: roost host restart HOST --wait
      service: major
      causes: [host-offline, host-restart-late, openstack-not-ready, openstack-database-down, openstack-queue-stuck]
      central: true

    - id: openstack-database-down
      title: OpenStack database is down
      entity: openstack
      severity: critical
      after: 30s
      means: The database that all OpenStack services use does not respond.
      effect: Running VMs continue. No changes are possible in OpenStack.
      remedy:
        - do: Check that the controller's disk is not full.
          run: roost host health HOST
        - do: Read the database's log.
          run: roost host logs HOST --unit openstack-database.service
        - do: If that does not help, restart this controller.
          run: roost host restart HOST --wait
      service: critical
      causes: [host-offline, host-restart-late, filesystem-full, filesystem-read-only, memory-exhausted,
        openstack-volume-full]
      central: true

    - id: openstack-queue-stuck
      title: OpenStack message queue is stuck
      entity: openstack
      severity: major
      after: 5m
      quiet: 5m
      means: Messages between OpenStack services are queued and not consumed.
      effect: Running VMs continue. New ones do not start.
      remedy:
        - do: Read the message queue's log.
          run: roost host logs HOST --unit openstack-queue.service
        - do: If that does not help, restart this controller.
          run: roost host restart HOST --wait
      service: major
      causes: [host-offline, host-restart-late, openstack-database-down, memory-exhausted]
      central: true

    - id: hypervisor-down
      title: Compute service is down
      entity: host
      severity: major
      after: 1m
      means: The host is online, but its OpenStack compute service does not respond.
      effect: Running VMs continue. They cannot be changed, and new ones do not start on this host.
      remedy:
        - do: Read the compute service's log.
          run: roost host logs HOST --unit openstack-nova-compute.service
        - do: If that does not help, restart the host.
          run: roost host restart HOST --wait
      service: major
      holds: last
      causes: [openstack-not-ready, openstack-queue-stuck, openstack-database-down]

    - id: network-agent-down
      title: Network agent is down
      entity: host
      severity: major
      after: 1m
      means: The agent that configures virtual networks on this host does not respond.
      effect: Existing connections continue. New VMs on this host get no network.
      remedy:
        - do: Read the agent's log before you change anything.
          run: roost host logs HOST --unit openstack-ovn-controller.service
        - do: If that does not help, restart the host.
          run: roost host restart HOST --wait
      service: major
      holds: last
      causes: [openstack-not-ready]

    - id: provider-network-cut
      title: Provider network is down
      entity: openstack/network
      severity: major
      after: 1m
      means: No host has a working link to a physical network that VMs use.
      effect: These VMs are unreachable from outside.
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
      means: The VM failed or stopped unexpectedly.
      effect: The services in this VM are down.
      remedy:
        - do: Start the VM again.
          run: openstack server start SERVER
        - do: If it is paused, repair its storage, and then restart it.
          run: openstack server reboot --hard SERVER
        - do: If it fails again, show its fault.
          run: openstack server show SERVER
      service: major
      causes: [host-offline, host-restart-late, hypervisor-down, ceph-stopped, memory-exhausted]

    - id: machine-misplaced
      title: Virtual machine runs on the wrong host
      entity: openstack/machine
      severity: major
      after: 3m
      means: The VM runs on another host than Nova has on record, usually after an interrupted live migration.
      effect: Nova cannot manage the VM, and Roost does not migrate, evacuate or restart it.
      remedy:
        - do: Shut the guest down if you can, and restart it on the host of Nova's record.
          run: openstack server reboot --hard SERVER
        - do: If Nova refuses because the VM is migrating, reset its state first.
          run: openstack server set --state error SERVER
      service: minor

    - id: machine-stranded
      title: Virtual machine has no host
      entity: openstack/machine
      severity: critical
      after: 1m
      means: The VM's host is offline, and no other host could start it.
      effect: The services in this VM are down.
      remedy:
        - do: Restore its host, or free memory on another host.
          run: roost host list
      service: critical
      causes: [host-offline, host-restart-late]

    - id: failover-capacity-low
      title: Too little memory for a failover
      entity: openstack
      severity: warning
      after: 15m
      means: The other hypervisors do not have enough free memory for the VMs of a host.
      effect: Some of these VMs stop during an update of that host, or stay down if it fails.
      remedy:
        - do: Compare the memory of the hypervisors, and add a host or delete VMs.
          run: openstack hypervisor list --long
        - do: On hosts that also run pods, give VMs more of the memory with memory.machines.
      causes: [host-offline, host-restart-late, hypervisor-down]

    - id: machine-disks-local
      title: Virtual machines have local disks
      entity: host
      severity: warning
      after: 1m
      means: VMs on this host were created before the cloud had several hosts, and their disks are not in Ceph.
      effect: These VMs cannot migrate or be evacuated, and the host gets no further VMs.
      remedy:
        - do: Move the disks to Ceph, if the forecast of space and downtime is acceptable.
          run: roost openstack move-disks HOST --wait

    - id: hypervisor-overcommitted
      title: Virtual machines leave too little memory
      entity: host
      severity: warning
      after: 10m
      means: The VMs of this host leave too little memory for the hypervisor and the control plane.
      effect: When the VMs use all their memory, the kernel may kill one of them.
      remedy:
        - do: List the VMs of the host, and migrate or stop some.
          run: roost workload list --host HOST
        - do: If openstack.memoryOverhead is set too low, remove it.
          run: roost site config unset openstack.memoryOverhead

    - id: hypervisor-emulated
      title: Hardware virtualization is off
      entity: host
      severity: major
      after: 1m
      means: Hardware virtualization is off in the firmware of this host, or its CPU does not have it.
      effect: VMs on this host are many times slower, and it gets no further VMs if another host has hardware virtualization.
      remedy:
        - do: Restart the host, and enable virtualization in its firmware setup.
          run: roost host restart HOST

    - id: openstack-volume-full
      title: OpenStack's database volume is almost full
      entity: openstack
      severity: major
      limit: {value: 85, margin: 5, unit: "% used"}
      worse: {severity: critical, limit: 95}
      after: 1m
      quiet: 5m
      means: The volume with OpenStack's databases and Glance's store local has little space left.
      effect: When it is full, no changes are possible in OpenStack.
      remedy:
        - do: List the images, and delete those in the store local, or upload them again, which puts them in Ceph.
          run: openstack image list --long

    - id: machine-change-long
      title: Virtual machine operation is slow
      entity: openstack/machine
      severity: minor
      after: 15m
      means: A start, migration, resize or rebuild of the VM has not finished.
      effect: The VM may be slow or unavailable until the operation ends.
      remedy:
        - do: Check the progress of the operation.
          run: openstack server migration list --server SERVER
        - do: Wait while data is being transferred, and abort the operation if it stalls.
      causes: [openstack-queue-stuck, hypervisor-down, ceph-slow, ceph-stopped, link-slow]

    - id: machine-unconfirmed
      title: Virtual machine resize needs confirmation
      entity: openstack/machine
      severity: warning
      after: 24h
      means: The VM was resized or migrated, and OpenStack is waiting for confirmation.
      effect: The VM works, but uses resources on two hosts.
      remedy:
        - do: Check that the VM works, then confirm the change.
          run: openstack server resize confirm SERVER
        - do: Or revert the change.
          run: openstack server resize revert SERVER

    - id: machines-together
      title: Anti-affinity is violated
      entity: openstack/group
      severity: minor
      after: 10m
      means: These VMs should run on different hosts, but run on the same one.
      effect: The VMs work, but one host failure would stop them all.
      remedy:
        - do: List the VMs in the server group.
          run: openstack server group show GROUP
        - do: Migrate one of them when another host has capacity.
          run: openstack server migrate SERVER --live-migration
      causes: [host-offline]

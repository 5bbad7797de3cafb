- area: Fencing
  kinds:
    - id: path-down
      title: Heartbeat path is down
      entity: host/path
      severity: minor
      after: 30s
      quiet: 30s
      means: No voter answers the host's heartbeats on one of its networks.
      effect: Services on that network may be unreachable. If the other paths fail too, the host is fenced.
      remedy:
        - do: Check the host's link to that network, and its switch.
          run: roost host links HOST
        - do: Allow UDP port 7445 between the hosts and the voters.

    - id: host-impaired
      title: Host has failed in part
      entity: host
      severity: major
      quiet: 5s
      independent: true
      means: The host sends heartbeats, but has lost its daemon, its system disk or its link to Ceph.
      effect: Its workloads may hang. The site fences it after two minutes, unless the alarm gives a reason not to.
      remedy:
        - do: If it cannot reach Ceph, check its link to the storage network.
          run: roost host links HOST
        - do: Fence the host now, which restarts it and moves its guarded workloads.
          run: roost host fence HOST --force
      service: major

    - id: host-fenced
      title: Host is fenced
      entity: host
      severity: major
      quiet: 5s
      independent: true
      means: The host has failed, and the site has proven that it can do no more work.
      effect: Its exclusive services and its pods start on other hosts.
      ends: the host has restarted and rejoined
      remedy:
        - do: If the host does not return by itself, check its power and its network cables.
          run: roost host fence HOST

    - id: host-frozen
      title: Host froze its workloads
      entity: host
      severity: warning
      means: The host reached no majority of the voters for 10 seconds, and paused its guarded workloads.
      effect: They did not respond meanwhile, and continued when the site was reachable again.
      ends: ten minutes have passed
      remedy:
        - do: Check the switch and the cables, and consider a second network for heartbeats.
          run: roost host links HOST

    - id: fencing-held
      title: Fencing needs an operator
      entity: host
      severity: critical
      independent: true
      means: A host with guarded workloads has failed, and the site cannot prove that it has stopped them.
      effect: Its exclusive services cannot start on another host.
      remedy:
        - do: Make sure that the host is powered off, and then confirm it.
          run: roost host fence HOST --is-off
        - do: If it has a BMC or a lease, you can order the fence instead.
          run: roost host fence HOST --force
        - do: If many hosts are silent, repair the network instead.
      service: critical

    - id: fencing-unavailable
      title: Host cannot be fenced automatically
      entity: host
      severity: warning
      after: 30m
      means: The host has guarded workloads, but neither a usable BMC nor a lease.
      effect: If it fails, its exclusive services wait for an operator.
      remedy:
        - do: Add the host's BMC, or enable its watchdog and give the site three voters.
          run: roost host fence HOST

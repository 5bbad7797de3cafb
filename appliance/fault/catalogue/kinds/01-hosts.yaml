- area: Hosts
  kinds:
    - id: host-offline
      title: Host is offline
      entity: host
      severity: major
      worse: {severity: critical, when: no other host can do its work}
      after: 30s
      means: The host stopped reporting, and no restart is planned.
      effect: Whatever runs only on this host is down.
      remedy:
        - do: Check that the host has power and a network cable.
        - do: If it is on, read what its screen says.
        - do: See whether other hosts fell silent at the same time, which points to the network.
          run: roost host list -o wide
      service: major
      holds: host
      covers: true

    - id: host-restart-late
      title: Host did not return from a restart
      entity: host
      severity: major
      after: 10m
      means: The host restarted for an installation, an update or a rollback, and has not reported since.
      effect: Whatever runs only on this host is down.
      remedy:
        - do: Read what the host's screen says, then switch it off and on once.
        - do: When it is back, find out what delayed it.
          run: roost host health HOST
      service: major
      holds: host
      covers: true

    - id: host-unhealthy
      title: Host fails a health check
      entity: host
      severity: major
      after: 1m
      means: The host reports, but one of its health checks fails.
      effect: A part of the host does not work. The name of the check says which.
      remedy:
        - do: Look up which check fails, and the next command for it.
          run: roost host health HOST
        - do: Read the latest warnings of the host.
          run: roost host logs HOST --priority warning
      service: major
      holds: last
      causes: [service-failed, kubernetes-not-ready, ceph-not-ready, openstack-not-ready]

    - id: host-restarts
      title: Host keeps restarting
      entity: host
      severity: major
      quiet: 6h
      means: The host started three times within an hour, and nobody asked for it.
      effect: Services on this host stop each time.
      remedy:
        - do: Lock the host, which moves pods away and stops virtual machines until you unlock it.
          run: roost host lock HOST --wait
        - do: Read what the kernel wrote last.
          run: roost host logs HOST --component kernel --since 2h
        - do: If you find no reason there, check the power supply, then the memory.
      service: major
      holds: last
      independent: true

    - id: host-crashed
      title: Host crashed and restarted
      entity: host
      severity: minor
      manual: true
      means: The system stopped with a kernel panic, or hung until the watchdog restarted it.
      effect: The host works again. What ran on it was interrupted.
      remedy:
        - do: Save an archive of the logs for whoever maintains the release.
          run: roost support
        - do: If it crashes again, go back to the release before.
          run: roost host rollback HOST --wait
        - do: Clear this alarm, which does not end by itself.
          run: roost alarm clear host-crashed
      causes: [memory-errors, cpu-throttled]
      independent: true

    - id: host-installation-stuck
      title: Installation does not progress
      entity: host
      severity: major
      after: 30m
      means: You approved this machine, but its installation has made no progress for a while.
      effect: The machine is not in service yet. No other host is affected.
      remedy:
        - do: Read what the machine's screen says.
        - do: If that does not help, start the machine from the network again.

    - id: host-configuration-refused
      title: Host rejected its new configuration
      entity: host
      severity: major
      after: 5m
      means: The host could not apply its newest configuration, or lost its connection and went back.
      effect: The host works with its previous configuration.
      remedy:
        - do: Look for the mistake in the host's configuration.
          run: roost host config HOST
        - do: Read why the host rejected it.
          run: roost host logs HOST --component roost --since 1h
        - do: If all hosts got the change, correct it for the whole site.
          run: roost site config --edit
      holds: last

    - id: host-configuration-invalid
      title: Host's configuration has an invalid value
      entity: host
      severity: minor
      means: The host's configuration has a value that cannot work, or the address of another host.
      effect: The host runs, but what depends on this value fails.
      remedy:
        - do: Correct or remove the value that the alarm names.
          run: roost host config HOST --edit
        - do: If all hosts have the value, correct it for the entire site.
          run: roost site config --edit

    - id: site-configuration-invalid
      title: Site's configuration has an invalid value
      entity: site
      severity: minor
      means: The site's configuration has a value that cannot work, such as a truncated SSH key.
      effect: The hosts run, but what depends on this value fails.
      remedy:
        - do: Correct or remove the value that the alarm names.
          run: roost site config --edit

    - id: host-locked-long
      title: Host has been locked for long
      entity: host
      severity: warning
      after: 8h
      means: Somebody locked this host to work on it, and may have forgotten it.
      effect: No pods or virtual machines run on this host.
      remedy:
        - do: Unlock the host if nobody works on it.
          run: roost host unlock HOST
        - do: Look up who locked it.
          run: roost audit
      service: warning

    - id: host-identity-conflict
      title: Two machines claim one identity
      entity: host
      severity: major
      means: Two running machines have the same hardware identity, but different keys.
      effect: One of them may be a copy, or pretend to be the other.
      ends: you forget one of them, or one has been silent for a day
      remedy:
        - do: Compare the fingerprint on each machine's screen with the one that the site knows.
          run: roost host list -o wide
        - do: Forget the machine whose fingerprint is wrong.
          run: roost host forget HOST
      independent: true

    - id: host-cloned
      title: Two machines run as one host
      entity: host
      severity: major
      quiet: 5m
      means: Two machines report with this host's key, because its disk was copied or its virtual machine was cloned.
      effect: Only one of them receives orders. Both may use the host's addresses and run its workloads.
      ends: one of the machines is switched off
      remedy:
        - do: Switch off the machine that is refused, and wipe its disk.
        - do: To add that machine to the site, start it from the network and approve it as a new host.
        - do: If the copy is out of your control, revoke the key by forgetting the host, then install it again.
      holds: last

- area: Clocks
  kinds:
    - id: clock-unsynchronised
      title: No time server responds
      entity: host
      severity: minor
      worse: {severity: major, after: 24h}
      after: 1h
      quiet: 5m
      means: The host cannot reach any of its time servers.
      effect: The clock drifts by a second or more each day.
      remedy:
        - do: Check the time servers (ntp) in the site's configuration.
          run: roost site config
        - do: Check that the network allows the host to reach them on UDP port 123.
      causes: [gateway-unreachable, link-down, names-unanswered]

    - id: clock-apart
      title: Clock is out of sync
      entity: host
      severity: minor
      limit: {value: 0.5, margin: 0.25, unit: s of offset from the controller}
      worse: {severity: major, limit: 5}
      after: 2m
      quiet: 5m
      means: The host's clock differs from the active controller's.
      effect: Log timestamps are wrong. A larger offset breaks storage and authentication.
      remedy:
        - do: Correct the time servers (ntp) in the site's configuration.
          run: roost site config --edit
        - do: Do not set the clock manually while storage is running.
      service: major
      holds: last
      causes: [clock-unsynchronised]

    - id: clock-battery
      title: Clock battery is empty
      entity: host
      severity: warning
      means: The hardware clock was more than a day behind at boot.
      effect: After each boot, the host has the wrong time until a time server responds.
      ends: the host boots with the correct time
      remedy:
        - do: Replace the RTC battery on the mainboard at the next visit.

    - id: clock-source-lost
      title: Precision clock lost its source
      entity: host/clock
      severity: major
      after: 1m
      quiet: 5m
      means: A precision clock is not locked to its source, or is off by more than a microsecond.
      effect: Radio services fail first.
      remedy:
        - do: Check the antenna, its cable and the network's grandmaster clock.
      service: major
      planned: true

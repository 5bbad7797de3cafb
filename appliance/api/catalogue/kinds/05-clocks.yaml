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
      means: The host is not locked to a PTP grandmaster.
      effect: The clock drifts, because NTP is off while PTP is configured.
      remedy:
        - do: Read the log of the PTP client.
          run: roost host logs HOST --unit roost-ptp4l.service
        - do: Check the grandmaster, and that the interface, domain and transport (ptp) match it.
          run: roost host config HOST
      service: major

    - id: clock-offset-high
      title: Precision clock is off its source
      entity: host/clock
      severity: minor
      limit: {value: 100, unit: µs of offset from the PTP source}
      after: 2m
      quiet: 5m
      means: The host receives the time by PTP, but its clock does not follow closely.
      effect: Workloads that need precise time may fail.
      remedy:
        - do: Read the log of the PTP client.
          run: roost host logs HOST --unit roost-ptp4l.service
        - do: Use hardware timestamps, and switches that support PTP.

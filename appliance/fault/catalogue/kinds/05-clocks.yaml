- area: Clocks
  kinds:
    - id: clock-unsynchronised
      title: No time server answers
      entity: host
      severity: minor
      worse: {severity: major, after: 24h}
      after: 1h
      quiet: 5m
      means: The host cannot reach any of its time servers.
      effect: Its clock drifts, by a second or more each day.
      remedy:
        - do: Check the time servers (ntp) in the site's configuration.
          run: roost site config
        - do: Check that the network lets the host reach them, at UDP port 123.
      causes: [gateway-unreachable, link-down, names-unanswered]

    - id: clock-apart
      title: Clock is wrong
      entity: host
      severity: minor
      limit: {value: 0.5, margin: 0.25, unit: s of difference from the controller}
      worse: {severity: major, limit: 5}
      after: 2m
      quiet: 5m
      means: The host's clock differs from that of the controller.
      effect: Logs have wrong times. With a larger difference, storage and sign-ins fail.
      remedy:
        - do: Correct the time servers (ntp) in the site's configuration.
          run: roost site config --edit
        - do: Do not set the clock by hand while storage runs.
      service: major
      holds: last
      causes: [clock-unsynchronised]

    - id: clock-battery
      title: Battery of the clock is empty
      entity: host
      severity: warning
      means: When the host started, its clock was more than a day behind.
      effect: Until a time server answers, the host starts with a wrong time.
      ends: the host starts with the right time
      remedy:
        - do: Replace the small battery on the main board at the next visit.

    - id: clock-source-lost
      title: Precision clock lost its source
      entity: host/clock
      severity: major
      after: 1m
      quiet: 5m
      means: A precision clock does not follow its source, or is more than a microsecond off.
      effect: Radio services fail first.
      remedy:
        - do: Check the antenna, its cable, and the master clock of the network.
      service: major
      planned: true

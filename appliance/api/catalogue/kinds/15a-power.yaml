- area: Power
  kinds:
    - id: ups-on-battery
      title: Site runs on battery
      entity: site
      severity: major
      worse: {severity: critical, when: the battery is down to its reserve}
      after: 15s
      quiet: 5m
      means: The mains have failed, and the UPS supplies the hosts from its battery.
      effect: The site shuts down before the battery is empty, and starts again when the mains return.
      remedy:
        - do: Ask on-site staff to check the circuit breaker and the plug of the UPS.
          run: roost site status
      service: critical
      holds: updates
      holdsOnlyHost: true

    - id: ups-recovering
      title: Workloads wait for stable power
      entity: site
      severity: major
      quiet: 10s
      means: The hosts have started after an outage, but the UPS could not yet bridge another shutdown.
      effect: Pods, virtual machines and service groups remain stopped.
      remedy:
        - do: Wait, because they start by themselves.
          run: roost site status
        - do: If you know that the mains are back, skip the waits, and restore the setting afterward.
          run: roost site config set ups.recharge=0s
      service: major
      holds: updates
      holdsOnlyHost: true

    - id: ups-battery-worn
      title: UPS battery is worn
      entity: site
      severity: minor
      after: 10m
      quiet: 1h
      means: The UPS asks for a new battery, or its full battery lasts no longer than ups.reserve.
      effect: A short outage shuts the site down, and the battery may not last until the workloads have stopped.
      remedy:
        - do: Replace the battery, or reduce the load of the UPS.
          run: roost site status

    - id: ups-unreachable
      title: UPS is unreachable
      entity: site
      severity: major
      after: 2m
      quiet: 5m
      means: No controller can read the state of the UPS.
      effect: The site keeps running, but it would not notice an outage or shut down in time.
      remedy:
        - do: Check the cable from the UPS to a controller, or its network connection.
          run: roost site status
        - do: Read the messages of the driver on that controller.
          run: roost host logs HOST --unit roost-ups-driver.service

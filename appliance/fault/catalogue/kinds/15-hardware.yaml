- area: Hardware
  kinds:
    - id: bmc-unreachable
      title: BMC is unreachable
      entity: host
      severity: warning
      worse: {severity: major, when: the site needs it to power the host off}
      after: 10m
      quiet: 5m
      means: The host's baseboard management controller (BMC) does not respond.
      effect: The host works, but cannot be powered on or off remotely.
      remedy:
        - do: Check the BMC's network cable and password.
      planned: true

    - id: bmc-refused
      title: Remote power control failed
      entity: host
      severity: major
      means: The BMC did not power the host on or off within a minute.
      effect: The host's power state is unknown.
      remedy:
        - do: Ask on-site staff to press the host's power button.
      causes: [bmc-unreachable]
      planned: true

    - id: sensors-unreadable
      title: Sensors are unreadable
      entity: host
      severity: minor
      after: 30m
      means: The host cannot read its temperature, fan and power sensors.
      effect: The host works, but a hardware fault would go unnoticed.
      remedy:
        - do: Restart the host's BMC.
      causes: [bmc-unreachable]
      planned: true

    - id: sensor-out-of-range
      title: Sensor value is out of range
      entity: host/sensor
      after: 2m
      quiet: 10m
      means: A temperature, voltage or current is outside the hardware's limits.
      effect: The host may power itself off.
      remedy:
        - do: Check the fans, dust and room temperature, because heat is the usual cause.
      service: critical
      holds: last
      causes: [fan-failed, power-supply-failed]
      planned: true

    - id: fan-failed
      title: Fan has failed
      entity: host/fan
      severity: major
      after: 1m
      quiet: 10m
      means: A fan has stopped or is running too slowly.
      effect: The host works, but may overheat.
      remedy:
        - do: Replace the fan this week, and keep the room cool until then.
      holds: last
      planned: true

    - id: power-supply-failed
      title: Power supply has failed
      entity: host/supply
      severity: major
      after: 30s
      quiet: 5m
      means: One of the host's power supplies delivers no power.
      effect: The host works, but loses power if the other supply fails.
      remedy:
        - do: Check the cable and the fuse of this power supply, then replace it.
      planned: true

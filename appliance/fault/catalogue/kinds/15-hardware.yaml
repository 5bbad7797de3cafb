- area: Hardware
  kinds:
    - id: bmc-unreachable
      title: Remote power control does not answer
      entity: host
      severity: warning
      worse: {severity: major, when: the site needs it to switch the host off}
      after: 10m
      quiet: 5m
      means: The management controller of this host does not answer.
      effect: The host works. It cannot be switched on or off from afar.
      remedy:
        - do: Check the management controller's own network cable and password.
      planned: true

    - id: bmc-refused
      title: Host cannot be switched from afar
      entity: host
      severity: major
      means: The management controller did not switch the host on or off within a minute.
      effect: Nobody knows for sure whether the host is off.
      remedy:
        - do: Ask somebody on site to press the button of the host.
      causes: [bmc-unreachable]
      planned: true

    - id: sensors-unreadable
      title: Sensors give no values
      entity: host
      severity: minor
      after: 30m
      means: The host cannot read its sensors for temperature, fans and power.
      effect: The host works. A fault of its hardware would go unnoticed.
      remedy:
        - do: Restart the management controller of the host.
      causes: [bmc-unreachable]
      planned: true

    - id: sensor-out-of-range
      title: Sensor reports a bad value
      entity: host/sensor
      after: 2m
      quiet: 10m
      means: A temperature, voltage or current is outside of the limits that the hardware sets.
      effect: The host may switch itself off.
      remedy:
        - do: Check fans, dust and the temperature of the room, because heat is the usual reason.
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
      means: A fan stands still, or turns too slowly.
      effect: The host works, but may become too hot.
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
      means: One of the host's power supplies gives no power.
      effect: The host works. If the other one fails, it is off.
      remedy:
        - do: Check the cable and the fuse of this power supply, then replace it.
      planned: true

- area: Hardware
  kinds:
    - id: bmc-unreachable
      title: BMC is unreachable
      entity: host
      severity: warning
      after: 10m
      quiet: 5m
      means: The host's baseboard management controller (BMC) does not respond.
      effect: The host works, but cannot be powered on or off remotely.
      remedy:
        - do: Check the BMC's network cable and address, then test it.
          run: roost host bmc HOST --check

    - id: bmc-untrusted
      title: BMC cannot be used
      entity: host
      severity: major
      means: The BMC refuses the password, has a new certificate, or does not match the host.
      effect: The host works, but the site does not power it on or off.
      remedy:
        - do: Find out why the BMC has changed.
          run: roost host bmc HOST --show
        - do: Register it again, with its address and account if you gave them before.
          run: roost host bmc HOST
      independent: true

    - id: bmc-check-failed
      title: Standby cannot use a BMC
      entity: host
      severity: minor
      after: 15m
      means: This controller cannot use a BMC that the active controller can use.
      effect: After a failover, the site could not power that host on or off.
      remedy:
        - do: Connect this controller to the network of the BMCs.
          run: roost host links HOST

    - id: bmc-refused
      title: Remote power control failed
      entity: host
      severity: major
      means: The BMC did not power the host on or off in time, or refused to boot it from the network.
      effect: The host's power state is unknown.
      remedy:
        - do: Ask on-site staff to press the host's power button.
        - do: Restart the BMC, and check that its account may control the power.
          run: roost host bmc HOST --check
      ends: a power action or an operator's check succeeds
      independent: true

    - id: sensors-unreadable
      title: Sensors are unreadable
      entity: host
      severity: minor
      after: 30m
      means: The sensors or the event log of the host's BMC cannot be read.
      effect: The host works, but a hardware fault would go unnoticed.
      remedy:
        - do: Restart the host's BMC.
          run: roost host sensors HOST
      causes: [bmc-unreachable]

    - id: hardware-degraded
      title: BMC reports a hardware fault
      entity: host/part
      after: 2m
      quiet: 10m
      means: The host's BMC rates a drive, a RAID volume, another part or the entire system as faulty.
      effect: The host may still work, but a further fault can stop it or lose data.
      remedy:
        - do: Repair or replace the part that the alarm names.
          run: roost host sensors HOST
        - do: If it names only the system, look for the cause in the BMC's log.
          run: roost host sensors HOST --log
      independent: true

    - id: sensor-out-of-range
      title: Sensor value is out of range
      entity: host/sensor
      after: 2m
      quiet: 10m
      means: A temperature, voltage or current is outside the hardware's limits.
      effect: The host may power itself off.
      remedy:
        - do: Check the fans, dust and room temperature, because heat is the usual cause.
          run: roost host sensors HOST
      service: critical
      holds: last
      causes: [fan-failed, power-supply-failed]
      independent: true

    - id: fan-failed
      title: Fan has failed
      entity: host/fan
      severity: major
      after: 1m
      quiet: 10m
      means: A fan has stopped or is running too slowly, or the fans are no longer redundant.
      effect: The host works, but may overheat.
      remedy:
        - do: Replace the fan this week, and keep the room cool until then.
          run: roost host sensors HOST
      holds: last
      independent: true

    - id: power-supply-failed
      title: Power supply has failed
      entity: host/supply
      severity: major
      after: 30s
      quiet: 5m
      means: One of the host's power supplies delivers no power, or the supplies are no longer redundant.
      effect: The host works, but loses power if the other supply fails.
      remedy:
        - do: Check the cable and the fuse of this power supply, then replace it.
          run: roost host sensors HOST
      independent: true

    - id: device-missing
      title: Device is missing or replaced
      entity: host/device
      severity: major
      means: The slot of a configured device has no card, or another card than the recorded one.
      effect: Workloads that need the device do not start on this host. The host does not touch another card.
      remedy:
        - do: Compare the host's devices with its configuration.
          run: roost host devices HOST -o wide
        - do: Reseat the card, or correct pci or id in its entry.
          run: roost host config HOST --edit

    - id: device-failed
      title: Device cannot be provided
      entity: host/device
      severity: major
      after: 1m
      means: The host needs a configured device itself, or cannot create its functions or bind their driver.
      effect: Workloads that need the device do not start on this host. The card keeps its driver.
      remedy:
        - do: Remove the cause that the alarm names, or change the entry.
          run: roost host config HOST --edit
        - do: A failed bind is tried again at the next boot.
          run: roost host restart HOST --wait

    - id: firmware-missing
      title: Driver cannot load its firmware
      entity: host/device
      severity: minor
      means: A driver requested a firmware file that the release does not have.
      effect: The device does not work, or works without some features or fixes.
      ends: the host boots a release that has the file
      remedy:
        - do: Lock the recipe again, which adds the firmware for common servers.
        - do: If the file is not part of that, add it or its package to the recipe.
        - do: Build the recipe, and update the hosts.

    - id: device-pending
      title: Change of a device is pending
      entity: host/device
      severity: warning
      means: A device was changed or removed, and workloads may still use it.
      effect: The device keeps its previous functions and driver.
      ends: the host is locked and no workload uses the device, or the host restarts
      remedy:
        - do: Lock the host, and unlock it when this alarm has cleared.
          run: roost host lock HOST
        - do: If a program still has the device open, restart the host.
          run: roost host restart HOST --wait

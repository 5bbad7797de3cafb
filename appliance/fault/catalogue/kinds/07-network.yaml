- area: Network
  kinds:
    - id: link-down
      title: Network cable has no signal
      entity: host/link
      severity: major
      worse: {severity: critical, when: the host has no other way to the site}
      after: 10s
      quiet: 30s
      means: A network interface that the host needs has lost its signal.
      effect: Whatever uses this interface is cut off.
      remedy:
        - do: Unplug the cable at both ends, and plug it in again.
        - do: Try another cable, then another port of the switch.
      service: major
      holds: last
      covers: true

    - id: interface-missing
      title: Configured network interface is missing
      entity: host/link
      severity: major
      after: 1m
      means: The host's configuration names a MAC address that none of its network interfaces has.
      effect: A host that cannot reach the site falls back to DHCP on its other interfaces.
      remedy:
        - do: If the interface was replaced, enter the new MAC address under interfaces and provisioning.
          run: roost host config HOST --edit
        - do: If it was not, reseat or replace the network adapter.
      holds: last

    - id: link-unstable
      title: Network cable keeps losing its signal
      entity: host/link
      severity: minor
      quiet: 30m
      means: The signal was lost five times within ten minutes.
      effect: Connections break off and begin anew.
      remedy:
        - do: Replace the cable, or push its plug in until it clicks.
      holds: last

    - id: link-slow
      title: Network is slower than before
      entity: host/link
      severity: warning
      after: 5m
      means: The interface runs at a lower speed than in the last seven days.
      effect: Copies, backups and storage take longer.
      remedy:
        - do: Replace the cable, because a damaged one often still works slowly.

    - id: link-errors
      title: Network damages packets
      entity: host/link
      severity: minor
      limit: {value: 1, margin: 0.9, unit: "of 10,000 packets damaged"}
      after: 10m
      quiet: 1h
      means: Many packets arrive damaged, and have to be sent again.
      effect: Connections are slow.
      remedy:
        - do: Replace the cable or the optical module, then try another port of the switch.

    - id: bond-degraded
      title: One of several cables is down
      entity: host/link
      severity: major
      after: 10s
      quiet: 30s
      means: Several cables share one connection, and one of them has no signal.
      effect: The connection works. When the other cable fails, it is lost.
      remedy:
        - do: Replace the cable that has no signal before the other one fails.
      holds: last
      planned: true

    - id: address-conflict
      title: Another machine uses this address
      entity: host/link
      severity: major
      quiet: 10m
      means: Another machine in the network answers for an address of this host.
      effect: Some connections to this host end at the other machine.
      remedy:
        - do: Find the machine with the MAC address shown, and give it another IP address.
      service: major
      holds: last
      independent: true

    - id: gateway-unreachable
      title: Gateway does not answer
      entity: host
      severity: major
      after: 2m
      means: The host cannot reach its router.
      effect: The site works inside, but nothing outside of it can be reached.
      remedy:
        - do: Check the router and its cable.
        - do: Check that the gateway in the host's configuration is right.
          run: roost host config HOST
      service: major
      causes: [link-down]

    - id: peer-unreachable
      title: Two hosts cannot reach each other
      entity: host/peer
      severity: major
      after: 1m
      means: Both hosts reach the controller, but not one another.
      effect: Storage and services that run on both hosts fail.
      remedy:
        - do: Look for a wrong VLAN at the switch, or a firewall rule between the two hosts.
      service: major
      holds: last
      causes: [link-down]

    - id: names-unanswered
      title: No name server answers
      entity: host
      severity: minor
      after: 10m
      quiet: 5m
      means: The host cannot reach any of its name servers.
      effect: Names of machines outside of the site cannot be found.
      remedy:
        - do: Check the name servers (dns) in the site's configuration.
          run: roost site config
      causes: [gateway-unreachable, link-down]

- area: Boot server
  kinds:
    - id: boot-server-down
      title: New machines cannot start from the network
      entity: host
      severity: minor
      after: 5m
      means: A part of the boot server ended, or another program uses its port.
      effect: Hosts in service do not need it. New machines cannot be added.
      remedy:
        - do: Read which part failed, and which port it needs.
          run: roost host logs HOST --unit roost-control.service --priority warning

    - id: boot-rival
      title: Another DHCP server answers
      entity: host/link
      severity: major
      quiet: 30m
      means: Another DHCP server answers in the network in which Roost serves new machines.
      effect: New machines may get wrong addresses, and not find the site.
      remedy:
        - do: Switch the other DHCP server off.
        - do: If you need it, set pxe to proxy in the controller's configuration.
          run: roost host config HOST --file FILE

    - id: boot-addresses-short
      title: Few addresses are left for new machines
      entity: host/link
      severity: minor
      limit: {value: 2, margin: 7, below: true, unit: free addresses}
      means: The boot server has handed out nearly all of its addresses.
      effect: Hosts in service are not affected. Soon new machines get no address.
      remedy:
        - do: Set a larger range in the controller's configuration.
          run: roost host config HOST --file FILE

    - id: boot-repeated
      title: New machine fails to start
      entity: machine
      severity: minor
      quiet: 2h
      means: A machine started from the network five times within 30 minutes, but never reported.
      effect: It cannot be added to the site.
      remedy:
        - do: Read what the machine's screen says.
        - do: Check that Secure Boot has your keys, and that the network comes first in the boot order.

    - id: boot-refused
      title: Installed host tries to boot from network
      entity: machine
      severity: minor
      after: 5m
      means: A host in service tried to boot from the network and has not reported since. Its disk may be blank or broken.
      effect: The site never installs a host again by itself, so the machine stays down.
      ends: the host reports again, or you forget it
      remedy:
        - do: If its disk was replaced, forget the host, then start the machine again and approve it.
          run: roost host forget HOST
        - do: Otherwise check its disk, and the boot order of its firmware.

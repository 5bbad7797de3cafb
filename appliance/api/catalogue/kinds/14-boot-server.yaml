- area: Boot server
  kinds:
    - id: boot-server-down
      title: Boot server is down
      entity: host
      severity: minor
      after: 5m
      means: A service of the boot server has stopped, or another program uses its port.
      effect: New machines cannot boot from the network. Hosts in service are not affected.
      remedy:
        - do: Read the log to see which service failed and which port it needs.
          run: roost host logs HOST --unit roost-control.service --priority warning

    - id: boot-rival # frozen: alarm kind
      title: Another DHCP server is responding
      entity: host/link
      severity: major
      quiet: 30m
      means: Another DHCP server responds on the provisioning network.
      effect: >-
        The site answers only boot requests and its own machines. Hosts may get addresses from either server, and new
        machines may fail to find the site.
      remedy:
        - do: Disable the other DHCP server.
        - do: If you need it on an IPv4 network, set pxe to proxy in the controller's configuration.
          run: roost host config HOST --edit

    - id: boot-addresses-short
      title: DHCP range is almost exhausted
      entity: host/link
      severity: minor
      limit: {value: 2, margin: 7, below: true, unit: free addresses}
      means: The boot server has leased nearly all of its addresses.
      effect: New machines will soon get no address. Hosts in service are not affected.
      remedy:
        - do: Set a larger range in the controller's configuration.
          run: roost host config HOST --edit

    - id: boot-repeated
      title: New machine fails to boot
      entity: machine
      severity: minor
      quiet: 2h
      means: A machine booted from the network five times within 30 minutes, but never reported.
      effect: It cannot be added to the site.
      remedy:
        - do: Check the machine's console for errors.
        - do: Check that Secure Boot has your keys, and that the network comes first in the boot order.

    - id: boot-refused
      title: Installed host tries to boot from network
      entity: machine
      severity: minor
      after: 5m
      means: A host in service tried to boot from the network and has not reported since. Its disk may be blank or broken.
      effect: The site never reinstalls a host automatically, so the machine stays down.
      ends: the host reports again, or you forget it
      remedy:
        - do: If its disk was replaced, forget the host, then boot the machine again and approve it.
          run: roost host forget HOST --keep-disks
        - do: Otherwise, check its disk and the firmware's boot order.

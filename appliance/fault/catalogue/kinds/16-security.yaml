- area: Security
  kinds:
    - id: secure-boot-off
      title: Secure Boot is off
      entity: host
      severity: minor
      means: The host started without Secure Boot, although its release expects it.
      effect: The firmware does not check what it starts.
      ends: the host starts with Secure Boot
      remedy:
        - do: Switch Secure Boot on in the firmware at the next visit.

    - id: boot-measurement-changed
      title: Host started differently than before
      entity: host
      severity: major
      manual: true
      means: The firmware measured something new at the start, and no update explains it.
      effect: Somebody may have changed the firmware or the hardware.
      remedy:
        - do: Ask whether somebody changed firmware or hardware.
        - do: If nobody did, lock the host, and treat its keys as stolen.
          run: roost host lock HOST --wait
      holds: host
      planned: true

    - id: access-refused-often
      title: Many refused sign-ins from one address
      entity: address
      severity: minor
      quiet: 1h
      means: A controller refused this address 20 times within ten minutes.
      effect: Nobody got in. Somebody may be trying to.
      remedy:
        - do: Find out whose address it is.
          run: roost audit
        - do: If nobody knows it, block it at the router.

    - id: access-restored
      title: Restore may have reopened access
      entity: site
      severity: major
      manual: true
      means: The site's store was lost, and the site was restored from a backup. Later changes are lost.
      effect: Operators, hosts and login keys that were removed after the backup have access again.
      remedy:
        - do: Remove each operator who must not have access.
          run: roost operator list
        - do: Forget each host that was stolen or retired.
          run: roost host list
        - do: Check the authorized keys in the site's configuration.
          run: roost site config
        - do: Clear this alarm, which does not end by itself.
          run: roost alarm clear access-restored

    - id: administrator-single
      title: Only one person can administer the site
      entity: site
      severity: warning
      means: The site has only one operator with the role admin.
      effect: If this person loses their key, you need the site's root key to get in.
      remedy:
        - do: Add a second administrator.
          run: roost operator add NAME --role admin

    - id: release-for-development
      title: Host runs a release for debugging
      entity: host
      severity: warning
      after: 24h
      means: This release was made to find faults, and gives more access than others.
      effect: Whoever reaches the host can do more there than they should.
      remedy:
        - do: Return to a normal release when you are done.
          run: roost update start RELEASE --only HOST

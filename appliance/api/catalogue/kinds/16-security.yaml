- area: Security
  kinds:
    - id: secure-boot-off
      title: Secure Boot is off
      entity: host
      severity: minor
      means: The host booted without Secure Boot, although its release expects it.
      effect: The firmware does not verify the boot image.
      ends: the host boots with Secure Boot
      remedy:
        - do: Enable Secure Boot in the firmware at the next visit.

    - id: boot-measurement-changed
      title: Boot measurements have changed
      entity: host
      severity: major
      manual: true
      means: The firmware's boot measurements changed, and no update explains it.
      effect: The firmware or the hardware may have been tampered with.
      remedy:
        - do: Find out whether the firmware or hardware was changed on purpose.
        - do: If not, lock the host and treat its keys as compromised.
          run: roost host lock HOST --wait
      holds: host
      planned: true

    - id: access-refused-often
      title: Many denied requests from one address
      entity: address
      severity: minor
      quiet: 1h
      means: A controller denied 20 requests from this address within ten minutes.
      effect: No access was granted, but this may be an intrusion attempt.
      remedy:
        - do: Identify the client at this address.
          run: roost audit
        - do: If the client is unknown, block the address at the router.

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
        - do: Clear this alarm, because it does not clear automatically.
          run: roost alarm clear access-restored

    - id: administrator-single
      title: Site has only one administrator
      entity: site
      severity: warning
      means: Only one operator has the admin role.
      effect: If that operator loses their key, you need the site's root key to regain access.
      remedy:
        - do: Add a second administrator.
          run: roost operator add NAME --role admin

    - id: credentials-shared
      title: Operators share credentials for Ceph or OpenStack
      entity: site
      severity: warning
      means: The site ran Ceph or OpenStack before it had personal accounts, and its shared credentials are still valid.
      effect: A removed operator keeps access to volumes, buckets and VMs.
      remedy:
        - do: Move each script and client of Ceph to personal credentials, or to a user of its own.
          run: roost ceph access --personal
        - do: Do the same for OpenStack.
          run: roost openstack credentials cloud --personal
        - do: Invalidate the shared credentials, after which the site refuses a rollback to release 0.3.
          run: roost operator retire-shared

    - id: release-for-development
      title: Host runs a debug release
      entity: host
      severity: warning
      after: 24h
      means: This release is meant for debugging, and allows more access than a normal one.
      effect: Users who can reach the host have more privileges than they should.
      remedy:
        - do: Return to a normal release when you are done.
          run: roost update start RELEASE --only HOST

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

    - id: root-shell-opened
      title: A root shell was opened
      entity: host
      severity: warning
      independent: true
      means: An admin has opened a root shell on the host since it booted.
      effect: The running system may differ from its release and its configuration.
      ends: the host boots
      remedy:
        - do: As an admin, review what was done.
          run: roost host logs HOST --shell
        - do: Restart the host, which undoes all changes outside its disks.
          run: roost host restart HOST

    - id: state-unencrypted
      title: State partition is not encrypted
      entity: host
      severity: warning
      means: The host has a TPM and Secure Boot, or the site requires encryption. Its state partition is not encrypted.
      effect: A stolen disk reveals the host's keys and data.
      ends: the host is encrypted, or diskEncryption is off
      remedy:
        - do: Convert the host in place.
          run: roost host encrypt HOST --dry-run
        - do: Or set diskEncryption to off for the host, to accept the risk.

    - id: state-sealed
      title: Host waits for its recovery key
      entity: host
      severity: major
      independent: true
      means: The host's TPM has not released the key of its state partition.
      effect: The host runs no workloads and no control plane.
      remedy:
        - do: Find out who has changed the machine, because a stolen disk can make the same request.
          run: roost host recover HOST --dry-run
        - do: Send it the recovery key.
          run: roost host recover HOST

    - id: encryption-bridge-open
      title: Encryption accepts any firmware settings
      entity: host
      severity: warning
      after: 15m
      means: A key slot lets the host boot after a planned change of its firmware or its Secure Boot keys.
      effect: Another operating system on this machine can read the state partition.
      ends: the host has booted with Secure Boot, and its update has ended
      remedy:
        - do: Complete the change, and restart the host.
          run: roost host restart HOST

    - id: encryption-credentials-undecided
      title: Sealed host may be unreachable
      entity: host
      severity: warning
      means: The host uses 802.1X or a proxy with a password, and cannot read those credentials while it is sealed.
      effect: If the TPM refuses and the network demands the credentials, the recovery needs a visit.
      ends: an admin has included or omitted the credentials
      remedy:
        - do: If the port has a bypass and the proxy lets the host reach the hub without a password, confirm that.
          run: roost host encrypt HOST --omit-credentials
        - do: Otherwise include them, and accept that anyone with the disk can read them.
          run: roost host encrypt HOST --include-credentials

    - id: encryption-degraded
      title: Encryption needs attention
      entity: host
      severity: major
      after: 1m
      means: The host cannot convert its state partition, seal its key to the TPM, or store its recovery key.
      effect: The next boot may need the recovery key, and updates may be refused.
      remedy:
        - do: Read the cause, and enable Secure Boot and the TPM in the firmware if they are off.
          run: roost host show HOST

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

    - id: firewall-off
      title: Site has no host firewall
      entity: site
      severity: warning
      retired: true
      means: The setting firewall.mode is not set, as on sites that predate it.
      effect: Internal ports accept connections from any address.
      ends: firewall.mode is enforce, audit or off
      remedy:
        - do: Count the packets that the firewall would drop.
          run: roost site config set firewall.mode=audit
        - do: Add rules for the clients that roost host firewall lists, then enforce them.
          run: roost site config set firewall.mode=enforce

    - id: firewall-audit
      title: Firewall will be enforced
      entity: site
      severity: warning
      means: The site, or each named host, had no firewall, so it audits one for a week and then enforces it.
      effect: After the audit, the listed clients and others of undeclared ports cannot connect.
      ends: the firewall is enforced, or an admin sets firewall.mode
      remedy:
        - do: Add firewall.rules for the clients that need access, and firewall.storage for those of Ceph.
          run: roost site config --edit
        - do: If the alarm names no host, enforce now, or set the site's mode to audit or off to cancel that.
          run: roost site config set firewall.mode=enforce
        - do: If it names hosts, set the mode of each instead.
          run: roost host config set HOST firewall.mode=enforce
        - do: Before you enforce early, wait for clients that connect rarely, such as a nightly job.

    - id: firewall-failed
      title: Firewall rules cannot be applied
      entity: host
      severity: major
      means: The host cannot load or read its nftables rules. It retries every minute.
      effect: The host keeps its previous rules, which may deny new hosts. After a restart it has none.
      remedy:
        - do: Show the error.
          run: roost host firewall HOST
        - do: If nftables or its kernel modules are missing, build a release that has them.

    - id: firewall-altered
      title: Firewall rules were altered
      entity: host
      severity: minor
      means: Another program changed or flushed the host's nftables rules. The host restores them within a minute.
      effect: Internal ports may have been open meanwhile.
      ends: the rules stay unchanged for an hour
      remedy:
        - do: Check that the rules are loaded.
          run: roost host firewall HOST
        - do: Stop the privileged pod or the unit that flushes the rules, such as nftables.service.

    - id: access-restored
      title: Restore may have reopened access
      entity: site
      severity: major
      manual: true
      means: The site's store was lost, and it was restored from a backup without a complete record of later removals.
      effect: Operators, hosts and login keys that were removed after the backup may have access again.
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

    - id: secrets-exposed
      title: Forgotten host has valid secrets
      entity: site
      severity: warning
      means: A forgotten host was not erased. Its secrets of Kubernetes, Ceph or OpenStack are still valid.
      effect: Anyone who can read its disk and reach the site's network has access to workloads and data.
      remedy:
        - do: If the host was stolen, replace the secrets.
          run: roost site rotate-secrets
        - do: If you still have its disk, erase that, and dismiss the exposure.
          run: roost site secrets --dismiss

    - id: credentials-shared
      title: Operators share credentials for Ceph or OpenStack
      entity: site
      severity: warning
      retired: true
      means: Release 0.4 raised it while the credentials that all operators of a role share were valid.
      effect: There is none, because the next removal of an operator retires them.
      remedy:
        - do: To retire them now, rotate the credentials of any operator.
          run: roost operator rotate OPERATOR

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

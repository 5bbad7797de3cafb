- area: Releases and updates
  kinds:
    - id: update-paused
      title: Update is paused
      entity: update
      severity: major
      means: A host failed, so the update stopped before the next one.
      effect: Some hosts still run the old release.
      remedy:
        - do: Read which host failed, and why.
          run: roost update status UPDATE
        - do: Resume the update when the reason is gone.
          run: roost update resume UPDATE
        - do: Or abort the update, which leaves the other hosts on the old release.
          run: roost update abort UPDATE
      holds: all
      causes: [host-offline, host-restart-late]

    - id: update-waiting
      title: Update waits for a host
      entity: update
      severity: minor
      after: 30m
      means: The update cannot continue, because one host is not ready for it.
      effect: Some hosts still run the old release.
      remedy:
        - do: Look up which host it waits for, and why.
          run: roost update status UPDATE
        - do: If that host stays away, abort the update and start it for the others.
          run: roost update abort UPDATE
      causes:
        - host-offline
        - host-restart-late
        - quorum-at-risk
        - ceph-stopped
        - ceph-copies-missing
        - ceph-disk-down
        - kubernetes-drain-blocked

    - id: release-refused
      title: Host went back to its old release
      entity: host/release
      severity: minor
      means: The host tried a new release, found a fault and returned to the old one.
      effect: The host works. It does not try this release again by itself.
      ends: you allow another attempt, or the host runs a newer release
      remedy:
        - do: Read what failed before you let the host try again.
          run: roost host health HOST
        - do: Allow another attempt.
          run: roost host clear HOST

    - id: releases-differ
      title: Hosts run different releases
      entity: site
      severity: warning
      after: 24h
      means: No update runs, but the hosts do not all have the same release.
      effect: Everything works. Faults are harder to find on hosts that differ.
      remedy:
        - do: Look up which hosts differ.
          run: roost host list
        - do: Update them to the newest release.
          run: roost update start RELEASE
      causes: [host-offline, release-refused, update-paused]

    - id: fallback-missing
      title: No release to go back to
      entity: host
      severity: minor
      after: 24h
      means: The other system slot of this host holds nothing that can start.
      effect: The host works. If its release fails, it cannot return to another one.
      remedy:
        - do: Update this host to another release, which fills the other slot.
          run: roost update start RELEASE --only HOST

    - id: boot-entry-lost
      title: Host may not start by itself
      entity: host
      severity: major
      means: The firmware would start something other than Roost after a power cut.
      effect: The host works until it is switched off.
      remedy:
        - do: Do not switch this host off unless somebody can reach its screen.
        - do: At the next visit, put Roost first in the firmware's boot order.
      holds: host
      independent: true

    - id: state-copy-failed
      title: Data was not copied before an update
      entity: host
      severity: minor
      means: Before it tries a release, the host copies the data of its services. That failed.
      effect: If the host goes back to its old release, it loses what was written since.
      ends: the next copy succeeds
      remedy:
        - do: Free some space on the host.
        - do: Read why the copy failed.
          run: roost host logs HOST --component roost --priority warning
      causes: [filesystem-full, filesystem-read-only]

    - id: release-untrusted
      title: Release in the depot is unusable
      entity: release
      severity: major
      after: 2m
      means: The site's depot holds a release that is damaged, or has no valid signature.
      effect: No host installs it.
      remedy:
        - do: Ask who put this release there.
          run: roost audit
        - do: Replace it with a signed build of the same version.
          run: roost release push DEPOT --replace

    - id: depot-full
      title: Depot is almost full
      entity: site
      severity: minor
      worse: {severity: major, when: the next release does not fit}
      means: The site's depot has less room than two releases need.
      effect: Soon no new release can be copied to the site.
      remedy:
        - do: Delete releases that no host uses.
          run: roost release prune --keep 1
      causes: [filesystem-full]

    - id: loader-outdated
      title: Boot loader is outdated
      entity: host
      severity: warning
      means: The boot loader is older than the release, and firmware updates may block it.
      effect: The host works. After a firmware update it may not start.
      remedy:
        - do: Do not update the firmware of this host before its boot loader.
      planned: true

# Every kind of alarm. The fields are those of Kind in kind.go; quiet is 1m where it is left out.
#
# Texts are read at night, by somebody who did not build this. Write short sentences in plain words, and commands that
# exist. The first step must make sense alone: messages show only that one.
#
# Hold back as little as possible, because a release may be what mends the fault. Use holds: all only where another restart
# could take the last copy of something, and holds: host where the host could not install a release, or not start again.

- area: Hosts
  kinds:
    - id: host-offline
      title: Host is offline
      entity: host
      severity: major
      worse: {severity: critical, when: no other host can do its work}
      after: 30s
      means: The host stopped reporting, and no restart is planned.
      effect: Whatever runs only on this host is down.
      remedy:
        - do: Check that the host has power and a network cable.
        - do: If it is on, read what its screen says.
        - do: See whether other hosts fell silent at the same time, which points to the network.
          run: roost host list -o wide
      service: major
      holds: host
      covers: true

    - id: host-restart-late
      title: Host did not return from a restart
      entity: host
      severity: major
      after: 10m
      means: The host restarted for an installation, an update or a rollback, and has not reported since.
      effect: Whatever runs only on this host is down.
      remedy:
        - do: Read what the host's screen says, then switch it off and on once.
        - do: When it is back, find out what delayed it.
          run: roost host health HOST
      service: major
      holds: host
      covers: true

    - id: host-unhealthy
      title: Host fails a health check
      entity: host
      severity: major
      after: 1m
      means: The host reports, but one of its health checks fails.
      effect: A part of the host does not work. The name of the check says which.
      remedy:
        - do: Look up which check fails, and the next command for it.
          run: roost host health HOST
        - do: Read the latest warnings of the host.
          run: roost host logs HOST --priority warning
      service: major
      holds: last
      causes: [service-failed, kubernetes-not-ready, ceph-not-ready, openstack-not-ready]

    - id: host-restarts
      title: Host keeps restarting
      entity: host
      severity: major
      quiet: 6h
      means: The host started three times within an hour, and nobody asked for it.
      effect: Services on this host stop each time.
      remedy:
        - do: Lock the host, which moves pods away and stops virtual machines until you unlock it.
          run: roost host lock HOST --wait
        - do: Read what the kernel wrote last.
          run: roost host logs HOST --component kernel --since 2h
        - do: If you find no reason there, check the power supply, then the memory.
      service: major
      holds: last

    - id: host-crashed
      title: Host crashed and restarted
      entity: host
      severity: minor
      manual: true
      means: The system stopped with a kernel panic, or hung until the watchdog restarted it.
      effect: The host works again. What ran on it was interrupted.
      remedy:
        - do: Save an archive of the logs for whoever maintains the release.
          run: roost support
        - do: If it crashes again, go back to the release before.
          run: roost host rollback HOST --wait
        - do: Clear this alarm, which does not end by itself.
          run: roost alarm clear host-crashed
      causes: [memory-errors, cpu-throttled]

    - id: host-installation-stuck
      title: Installation does not progress
      entity: host
      severity: major
      after: 30m
      means: You approved this machine, but its installation has made no progress for a while.
      effect: The machine is not in service yet. No other host is affected.
      remedy:
        - do: Read what the machine's screen says.
        - do: If that does not help, start the machine from the network again.

    - id: host-configuration-refused
      title: Host rejected its new configuration
      entity: host
      severity: major
      after: 5m
      means: The host could not apply its newest configuration, or lost its connection and went back.
      effect: The host works with its previous configuration.
      remedy:
        - do: Look for the mistake in the host's configuration.
          run: roost host config HOST
        - do: Read why the host rejected it.
          run: roost host logs HOST --component roost --since 1h
        - do: If all hosts got the change, correct it for the whole site.
          run: roost site config --edit
      holds: last

    - id: host-locked-long
      title: Host has been locked for long
      entity: host
      severity: warning
      after: 8h
      means: Somebody locked this host to work on it, and may have forgotten it.
      effect: No pods or virtual machines run on this host.
      remedy:
        - do: Unlock the host if nobody works on it.
          run: roost host unlock HOST
        - do: Look up who locked it.
          run: roost audit
      service: warning

    - id: host-identity-conflict
      title: Two machines claim one identity
      entity: host
      severity: major
      means: Two running machines have the same hardware identity, but different keys.
      effect: One of them may be a copy, or pretend to be the other.
      ends: you forget one of them, or one has been silent for a day
      remedy:
        - do: Compare the fingerprint on each machine's screen with the one that the site knows.
          run: roost host list -o wide
        - do: Forget the machine whose fingerprint is wrong.
          run: roost host forget HOST

- area: Processors and memory
  kinds:
    - id: cpu-busy
      title: Processors are busy
      entity: host
      severity: minor
      limit: {value: 90, margin: 10, unit: "% of the platform's processor time"}
      worse: {severity: major, limit: 98}
      after: 10m
      quiet: 5m
      means: The platform's own services use nearly all of the processors that they may use.
      effect: The host answers slowly.
      remedy:
        - do: Find out which service is busy.
          run: roost host logs HOST --priority warning
        - do: Move pods and virtual machines to other hosts, or give the platform more processors.
          run: roost host config HOST

    - id: cpu-throttled
      title: Processors are too hot
      entity: host
      severity: minor
      after: 5m
      quiet: 30m
      means: The processors slow down to protect themselves from heat.
      effect: The host works, but slower than usual.
      remedy:
        - do: Look for dust, a broken fan or a blocked air inlet.
        - do: Check whether the room is too warm.
      causes: [fan-failed]

    - id: memory-short
      title: Memory is almost used up
      entity: host
      severity: major
      limit: {value: 10, margin: 5, below: true, unit: "% of the memory available"}
      worse: {severity: critical, limit: 5}
      after: 5m
      quiet: 5m
      means: The host has little memory left.
      effect: Soon the system will end programs to free memory.
      remedy:
        - do: Stop something on this host, or move it to another one.
        - do: Or lock the host, which moves pods away and stops virtual machines until you unlock it.
          run: roost host lock HOST --wait
      service: critical
      holds: last

    - id: memory-exhausted
      title: Program ended for lack of memory
      entity: host
      severity: major
      quiet: 6h
      means: The memory was used up, and the kernel ended a program to save the others.
      effect: That program was interrupted. It may have restarted.
      remedy:
        - do: Give the program that was ended more memory, or less to do.
        - do: Read which program it was.
          run: roost host logs HOST --component kernel --priority err --since 6h
      service: major
      holds: last
      causes: [memory-short]

    - id: memory-errors
      title: Memory module has errors
      entity: host/module
      severity: minor
      limit: {value: 100, unit: corrected errors in 24 hours}
      worse: {severity: critical, when: an error could not be corrected}
      quiet: 24h
      means: A memory module returns wrong data. The hardware corrects most of it.
      effect: Programs may crash or damage data when an error cannot be corrected.
      remedy:
        - do: Order a memory module of the same type, and replace this one at the next visit.
        - do: If an error was not corrected, lock the host now, which moves pods away and stops virtual machines.
          run: roost host lock HOST --wait
      service: critical
      holds: last
      holdsFrom: critical

    - id: memory-pages-missing
      title: Huge pages are missing
      entity: host
      severity: minor
      after: 5m
      means: The host could not reserve as many huge pages as its configuration asks for.
      effect: Pods and virtual machines that need huge pages may not start.
      remedy:
        - do: Restart the host once, because free memory is in one piece after a start.
          run: roost host restart HOST --wait
        - do: If pages are still missing, ask for fewer.
          run: roost host config HOST
      service: minor

- area: Disks
  kinds:
    - id: disk-failing
      title: Disk is failing
      entity: host/disk
      severity: major
      means: The disk reports that it will fail soon.
      effect: It still works. When it stops, what is only on this disk is lost.
      ends: the disk is replaced
      remedy:
        - do: Order a disk of at least the same size today.
        - do: Save a backup of the site.
          run: roost site backup FILE
        - do: Shut the host down before you replace the disk.
          run: roost host shutdown HOST --wait
      holds: last
      covers: true

    - id: disk-worn
      title: Disk is worn
      entity: host/disk
      severity: warning
      limit: {value: 90, unit: "% of the rated writes used"}
      worse: {severity: minor, limit: 100}
      means: The disk was written to nearly as often as its maker promises.
      effect: It works, but becomes less reliable from now on.
      ends: the disk is replaced
      remedy:
        - do: Plan a new disk for the next visit.

    - id: disk-errors
      title: Disk has read or write errors
      entity: host/disk
      severity: major
      quiet: 24h
      means: The disk failed to read or write at least three times within ten minutes.
      effect: Data on this disk may be damaged.
      remedy:
        - do: Check at the next visit that the disk and its cable sit firmly.
        - do: Read which errors there were.
          run: roost host logs HOST --component kernel --priority warning
        - do: If errors come back, replace the disk.
      holds: last

    - id: disk-missing
      title: Disk is missing
      entity: host/disk
      severity: major
      after: 1m
      means: The configuration names this disk, but the host does not find it.
      effect: Services that need this disk do not work, or have lost a copy of their data.
      remedy:
        - do: Push the disk in again.
        - do: If it stays away, replace it.
        - do: If it was a disk of Ceph, set gone to true in its entry of the configuration.
          run: roost site config --edit
      service: major
      holds: last
      covers: true
      causes: [disk-failing]

    - id: disk-slow
      title: Disk is slow
      entity: host/disk
      severity: minor
      limit: {value: 100, margin: 50, unit: ms for an average write}
      after: 10m
      quiet: 10m
      means: Writing to this disk takes much longer than usual.
      effect: Everything that stores data on this disk is slow.
      remedy:
        - do: Move some of the work to another host.
        - do: See whether the disk has errors, too.
          run: roost host logs HOST --component kernel --priority warning
      causes: [disk-errors]

    - id: disk-locked
      title: Encrypted disk cannot be opened
      entity: host/disk
      severity: critical
      after: 1m
      means: The host did not get the key of this disk, which the site keeps.
      effect: The data on this disk cannot be reached. It is not lost.
      remedy:
        - do: Do not wipe the disk.
        - do: Check that the site's controllers work, because they have the key.
          run: roost site status
        - do: Read why the disk was not opened.
          run: roost host logs HOST --component ceph --priority warning
      service: critical
      holds: last
      causes: [quorum-lost, store-damaged]

    - id: slot-damaged
      title: System slot is damaged
      entity: host/slot
      severity: major
      means: A system slot of the disk no longer holds exactly what was signed.
      effect: The host refuses to use the damaged part, and may not start from this slot.
      ends: the slot was written anew
      remedy:
        - do: Install another release on this host, which writes the slot anew.
          run: roost update start RELEASE --only HOST
        - do: If it happens again, replace the disk.
      causes: [disk-failing, disk-errors]

- area: File systems
  kinds:
    - id: filesystem-full
      title: File system is almost full
      entity: host/filesystem
      severity: major
      limit: {value: 85, margin: 5, unit: "% used"}
      worse: {severity: critical, limit: 95}
      after: 1m
      quiet: 5m
      means: A file system has little space left.
      effect: When it is full, services on this host can no longer save anything.
      remedy:
        - do: Delete or move files that nobody needs.
        - do: Find out what writes so much.
          run: roost host logs HOST --priority warning
      service: critical
      holds: last

    - id: filesystem-filling
      title: File system will be full tomorrow
      entity: host/filesystem
      severity: warning
      limit: {value: 24, margin: 24, below: true, unit: hours until it is full}
      means: More than 60 % is used, and the rest will not last a day if this goes on.
      effect: Nothing has stopped yet.
      remedy:
        - do: Find out now what writes so much.
          run: roost host logs HOST --since 6h
      causes: [filesystem-full]

    - id: filesystem-files
      title: File system has too many files
      entity: host/filesystem
      severity: major
      limit: {value: 95, margin: 5, unit: "% of the possible number of files"}
      worse: {severity: critical, limit: 98}
      means: The file system can hold only a certain number of files, and is close to it.
      effect: Soon no new file can be made, although there is space.
      remedy:
        - do: Delete small files in large numbers, usually old logs or caches.
      service: critical
      holds: last

    - id: filesystem-read-only
      title: File system became read-only
      entity: host/filesystem
      severity: critical
      means: The kernel found an error in a file system, and stopped writing to it.
      effect: Services on this host cannot save anything.
      remedy:
        - do: Copy what you need from this host to another place.
        - do: Restart the host once, which checks and repairs the file system.
          run: roost host restart HOST --wait
        - do: If it happens again, replace the disk.
      service: critical
      holds: host
      causes: [disk-failing, disk-errors, disk-missing]

- area: Clocks
  kinds:
    - id: clock-unsynchronised
      title: No time server answers
      entity: host
      severity: minor
      worse: {severity: major, after: 24h}
      after: 1h
      quiet: 5m
      means: The host cannot reach any of its time servers.
      effect: Its clock drifts, by a second or more each day.
      remedy:
        - do: Check the time servers (ntp) in the site's configuration.
          run: roost site config
        - do: Check that the network lets the host reach them, at UDP port 123.
      causes: [gateway-unreachable, link-down, names-unanswered]

    - id: clock-apart
      title: Clock is wrong
      entity: host
      severity: minor
      limit: {value: 0.5, margin: 0.25, unit: s of difference from the controller}
      worse: {severity: major, limit: 5}
      after: 2m
      quiet: 5m
      means: The host's clock differs from that of the controller.
      effect: Logs have wrong times. With a larger difference, storage and sign-ins fail.
      remedy:
        - do: Correct the time servers (ntp) in the site's configuration.
          run: roost site config --edit
        - do: Do not set the clock by hand while storage runs.
      service: major
      holds: last
      causes: [clock-unsynchronised]

    - id: clock-battery
      title: Battery of the clock is empty
      entity: host
      severity: warning
      means: When the host started, its clock was more than a day behind.
      effect: Until a time server answers, the host starts with a wrong time.
      ends: the host starts with the right time
      remedy:
        - do: Replace the small battery on the main board at the next visit.

    - id: clock-source-lost
      title: Precision clock lost its source
      entity: host/clock
      severity: major
      after: 1m
      quiet: 5m
      means: A precision clock does not follow its source, or is more than a microsecond off.
      effect: Radio services fail first.
      remedy:
        - do: Check the antenna, its cable, and the master clock of the network.
      service: major
      planned: true

- area: Certificates
  kinds:
    - id: certificate-late
      title: Host does not renew its certificate
      entity: host
      severity: minor
      limit: {value: 20, below: true, unit: days left}
      worse: {severity: major, limit: 7}
      means: The host should have renewed its certificate at least ten days ago.
      effect: Nothing has stopped yet.
      remedy:
        - do: Read why the renewal fails.
          run: roost host logs HOST --component roost --priority warning
        - do: Check that the host's clock is right.
      holds: last
      causes: [clock-apart]

    - id: certificate-expired
      title: Certificate of a host has expired
      entity: host
      severity: major
      means: The host did not renew its certificate in time.
      effect: The site still accepts the host, but other programs refuse its certificate.
      remedy:
        - do: Read why the renewal fails.
          run: roost host logs HOST --component roost --priority warning
        - do: When the reason is gone, restart the host, which then tries again.
          run: roost host restart HOST --wait
      service: major
      holds: last
      causes: [clock-apart]

    - id: component-certificate-late
      title: Component does not renew its certificate
      entity: host/component
      severity: minor
      worse: {severity: major, when: less than 7 days are left}
      means: Kubernetes, Ceph or OpenStack should have renewed a certificate ten days ago.
      effect: Nothing has stopped yet. On the day of its end, the component stops.
      remedy:
        - do: Read why the renewal fails.
          run: roost host logs HOST --component roost --priority warning
        - do: When the reason is gone, restart the host, which then tries again.
          run: roost host restart HOST --wait
      holds: last
      causes: [clock-apart]

    - id: authority-expiring
      title: Site's certificate authority expires soon
      entity: site
      severity: warning
      limit: {value: 180, below: true, unit: days left}
      worse: {severity: major, limit: 30}
      means: The certificate with which the site signs all others ends soon.
      effect: After that day, clients of S3 and OpenStack refuse to connect. Hosts stay connected.
      remedy:
        - do: Get the site's root key from the safe place where you keep it.
        - do: Save a backup of the site.
          run: roost site backup FILE
        - do: Replace the controllers one by one, and approve each with the root key.
          run: roost host approve HOST --personality controller --root-key FILE

    - id: operator-certificate-expiring
      title: Certificate of an operator expires soon
      entity: operator
      severity: warning
      limit: {value: 30, below: true, unit: days left}
      means: A person who uses this site has to renew their certificate.
      effect: They can go on, and renew it after that day, too.
      remedy:
        - do: Ask this person to renew it on their own computer.
          run: roost operator renew
        - do: If they no longer use the site, remove them.
          run: roost operator remove OPERATOR

    - id: console-certificate-expiring
      title: Certificate of the console expires soon
      entity: site
      severity: minor
      limit: {value: 21, below: true, unit: days left}
      worse: {severity: major, limit: 7}
      means: The certificate that you installed for the web console ends soon.
      effect: After that day, browsers warn everybody who opens the console.
      remedy:
        - do: Ask whoever issued the certificate for a new one, and install it.
          run: roost site certificate install CERTIFICATE KEY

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

- area: Controllers
  kinds:
    - id: quorum-lost
      title: Most controllers are down
      entity: site
      severity: critical
      after: 5s
      quiet: 30s
      means: Fewer than half of the site's controllers answer.
      effect: What runs goes on, but nothing can be changed.
      remedy:
        - do: Switch one more controller on, and check its network cable.
        - do: If the others are lost for good, log in as admin on one that is left, and run this.
          run: roostd control alone
      service: critical
      holds: all
      among: controllers

    - id: quorum-at-risk
      title: No controller may fail now
      entity: site
      severity: major
      after: 1m
      means: One of the site's controllers is away.
      effect: Everything works. If another one fails, nothing can be changed.
      remedy:
        - do: Repair the controller that is away before you restart another one.
          run: roost site status
      holds: all
      among: controllers
      causes: [quorum-lost, host-offline, host-restart-late]

    - id: store-full
      title: Site's store is almost full
      entity: host
      severity: major
      limit: {value: 80, margin: 10, unit: "% used"}
      worse: {severity: critical, limit: 95}
      means: The controllers keep the site's records in a store of limited size. It is nearly full.
      effect: Soon no change can be saved, neither by you nor by Kubernetes.
      remedy:
        - do: Delete objects of Kubernetes that nobody needs, such as finished jobs.
          run: kubectl get jobs --all-namespaces
        - do: Read what the controller says about its store.
          run: roost host logs HOST --unit roost-control.service --priority warning
      service: critical
      holds: last
      holdsFrom: critical

    - id: store-slow
      title: Controller saves slowly
      entity: host
      severity: minor
      limit: {value: 0.25, margin: 0.125, unit: s for the slowest 1 % of changes}
      worse: {severity: major, limit: 1}
      after: 10m
      quiet: 10m
      means: The controller's disk is too slow or too busy for the site's records.
      effect: Commands take longer. Controllers may take over from each other for no reason.
      remedy:
        - do: Run fewer pods and virtual machines on this controller.
        - do: If it stays slow, give the controller a faster disk.
      causes: [disk-slow, disk-errors, disk-failing, cpu-busy]

    - id: store-unsteady
      title: Controllers keep taking over
      entity: site
      severity: minor
      quiet: 1h
      means: The controllers chose a new leader four times within 15 minutes.
      effect: Commands fail for some seconds each time.
      remedy:
        - do: Look for a bad cable between the controllers, or a slow disk in one of them.
          run: roost site status
      causes: [store-slow, link-unstable, link-errors, peer-unreachable]

    - id: store-damaged
      title: Controller's data is damaged
      entity: host
      severity: critical
      means: The controller cannot read its copy of the site's records, or it differs from the others.
      effect: This controller cannot take over. If it is the only one, nothing can be changed.
      remedy:
        - do: Do not restart the other controllers.
        - do: If there are others, remove this one from the site.
          run: roost host forget HOST
        - do: Then start it from the network, and approve it as a controller again.
          run: roost host approve HOST --personality controller --root-key FILE
        - do: If it is the only one, restore the site from its last backup.
          run: roost pxe serve --seed FILE --restore FILE
      service: critical
      holds: all
      among: controllers
      causes: [disk-failing, disk-errors, filesystem-read-only]

    - id: backup-old
      title: Site has no recent backup
      entity: site
      severity: minor
      limit: {value: 7, unit: days since the last good backup}
      worse: {severity: major, limit: 30}
      after: 30m
      means: No backup of the site has succeeded for days, or none has reached its target.
      effect: If the controllers are lost now, all changes since then are lost.
      remedy:
        - do: Save a backup now.
          run: roost site backup FILE
        - do: Read why the automatic ones fail.
          run: roost site status

    - id: daemon-stuck
      title: Roost's own service hung
      entity: host
      severity: major
      quiet: 6h
      means: The service roostd stopped answering twice within an hour, and was restarted.
      effect: Pods, virtual machines and storage go on. Changes reach this host late.
      remedy:
        - do: Save an archive of the logs for whoever maintains the release.
          run: roost support
        - do: Restart the host when it suits you.
          run: roost host restart HOST --wait
      holds: last
      causes: [memory-short, filesystem-full, filesystem-read-only]

- area: Services
  kinds:
    - id: service-failed
      title: Service has failed
      entity: host/service
      severity: major
      after: 1m
      means: A service of this host stopped with an error, and does not restart by itself.
      effect: Whatever this service provides is missing on this host.
      remedy:
        - do: Read the last lines of the service, which say why.
          run: roost host logs HOST --unit SERVICE
        - do: If the reason is gone, restart the host.
          run: roost host restart HOST --wait
      service: major
      holds: last
      causes: [memory-exhausted, filesystem-full, filesystem-read-only, disk-missing]

    - id: service-restarts
      title: Service keeps restarting
      entity: host/service
      severity: minor
      quiet: 1h
      means: A service failed and restarted three times within ten minutes.
      effect: It recovers by itself, but is away for moments.
      remedy:
        - do: Read the last lines of the service, which say why.
          run: roost host logs HOST --unit SERVICE
      causes: [service-failed, memory-exhausted, filesystem-full]

    - id: service-files-short
      title: Service has too many open files
      entity: host/service
      severity: minor
      limit: {value: 90, margin: 10, unit: "% of the files that it may open"}
      worse: {severity: major, limit: 98}
      means: The service has nearly as many files and connections open as it may have.
      effect: Soon it will refuse new connections.
      remedy:
        - do: Restart the host at a quiet moment, which restarts the service.
          run: roost host restart HOST --wait
        - do: Tell whoever maintains the service, because it probably has a fault.
      service: major

    - id: service-alone
      title: Service has no second host
      entity: site/service
      severity: major
      after: 1m
      means: The service should run on two hosts, but one of them is away.
      effect: It works. If the other host fails, it stops.
      remedy:
        - do: Bring the second host back before the first one fails.
          run: roost host list
      holds: all
      causes: [host-offline, host-restart-late, service-failed]
      planned: true

    - id: messages-undelivered
      title: Alarms cannot be delivered
      entity: receiver
      severity: minor
      worse: {severity: major, after: 24h}
      after: 15m
      means: A receiver of alarms does not accept messages, or a mail relay refuses one of its addresses.
      effect: Nobody learns of new alarms this way. Messages wait, and only those to a refused address are lost.
      remedy:
        - do: Check that the receiver works, and that its address is right.
          run: roost receiver test NAME
      causes: [gateway-unreachable, names-unanswered]

    - id: log-receiver-lost
      title: Log server does not answer
      entity: host
      severity: minor
      after: 15m
      means: The host cannot send its logs to the log server.
      effect: The host keeps its logs until its space for them is full.
      remedy:
        - do: Check that the log server works, and that its address is right.
      causes: [gateway-unreachable, names-unanswered]
      planned: true

- area: Kubernetes
  kinds:
    - id: kubernetes-not-ready
      title: Kubernetes does not start
      entity: host
      severity: major
      after: 5m
      means: Kubernetes fails at the same step again and again on this host.
      effect: No pods run on this host. On a controller, the whole cluster may be down.
      remedy:
        - do: Read which step fails, and why.
          run: roost host health HOST
        - do: Read the warnings of Kubernetes.
          run: roost host logs HOST --component kubernetes --priority warning
      service: major
      holds: last
      causes: [quorum-lost, store-full, filesystem-full, filesystem-read-only, disk-missing]

    - id: kubernetes-silent
      title: Kubernetes does not answer
      entity: kubernetes
      severity: critical
      after: 1m
      means: The API server of the cluster does not answer.
      effect: Running pods go on. Nothing can be deployed, and failed pods are not replaced.
      remedy:
        - do: Check that the first controller is available.
          run: roost host list
        - do: Read the warnings of the API server there.
          run: roost host logs HOST --unit kube-apiserver.service --priority warning
      service: critical
      causes: [quorum-lost, store-full, store-damaged, host-offline, host-restart-late, kubernetes-not-ready]

    - id: kubernetes-node-lost
      title: Kubernetes lost a node
      entity: host
      severity: major
      after: 1m
      means: The host is online, but the cluster has not heard from it.
      effect: The cluster starts the pods of this host elsewhere, if there is another host.
      remedy:
        - do: Read why the node does not report.
          run: roost host logs HOST --unit kubelet.service --priority warning
        - do: If that does not help, restart the host.
          run: roost host restart HOST --wait
      service: major
      holds: last
      causes: [kubernetes-silent, kubernetes-not-ready, memory-short]

    - id: kubernetes-node-short
      title: Node turns pods away
      entity: host
      severity: minor
      after: 5m
      quiet: 10m
      means: The node has too little memory or disk space, or too many processes.
      effect: No new pods start on this host, and some are moved away.
      remedy:
        - do: Look up what the node is short of.
          run: kubectl describe node HOST
        - do: Delete pods that nobody needs, or free what is short.
      service: minor
      causes: [memory-short, filesystem-full, filesystem-files]

    - id: kubernetes-node-closed
      title: Node takes no new pods
      entity: host
      severity: warning
      after: 8h
      means: Somebody closed this node for new pods (cordon), and no update runs.
      effect: The other hosts carry the load of this one.
      remedy:
        - do: Open the node again, unless somebody knows why it is closed.
          run: kubectl uncordon HOST
      service: warning
      causes: [host-locked-long]

    - id: kubernetes-pod-failing
      title: Pod does not run
      entity: kubernetes/pod
      severity: minor
      worse: {severity: major, when: it belongs to the cluster itself (kube-system)}
      after: 5m
      quiet: 10m
      means: Pods of this application cannot start, end again and again, or do not get ready.
      effect: The application in this pod does not work, or has fewer copies than it should.
      remedy:
        - do: Read why the pod does not run.
          run: kubectl describe pod POD --namespace NAMESPACE
        - do: Read its last lines before it ended.
          run: kubectl logs POD --namespace NAMESPACE --previous
        - do: If the application is not yours, tell its owner.
      service: minor
      causes:
        - host-offline
        - kubernetes-node-lost
        - kubernetes-node-short
        - kubernetes-node-closed
        - kubernetes-names-silent
        - kubernetes-volume-full
        - ceph-stopped

    - id: kubernetes-names-silent
      title: Names in the cluster are not found
      entity: kubernetes
      severity: major
      after: 1m
      means: The name server of the cluster (CoreDNS) does not answer.
      effect: Most applications in the cluster fail, because they do not find each other.
      remedy:
        - do: Restart the name server.
          run: kubectl rollout restart deployment coredns --namespace kube-system
        - do: If that does not help, read its last lines.
          run: kubectl logs deployment/coredns --namespace kube-system
      service: major
      causes: [kubernetes-silent, kubernetes-node-lost, host-offline]

    - id: kubernetes-drain-blocked
      title: Pod does not leave a host
      entity: host
      severity: minor
      after: 10m
      means: The host is to restart or to be locked, but a pod must not stop now.
      effect: The host waits. The pod works.
      remedy:
        - do: Look up which pod it is, and ask its owner to allow one copy fewer.
          run: roost host show HOST
        - do: Or lock the host at once, which interrupts the application.
          run: roost host lock HOST --force

    - id: kubernetes-volume-full
      title: Volume is almost full
      entity: kubernetes/volume
      severity: minor
      limit: {value: 85, margin: 5, unit: "% used"}
      worse: {severity: critical, limit: 97}
      after: 5m
      means: A volume of an application has little space left.
      effect: When it is full, the application can no longer save anything.
      remedy:
        - do: Ask the owner of the application to delete data, or to request a larger volume.
          run: kubectl describe persistentvolumeclaim CLAIM --namespace NAMESPACE
      service: critical

- area: Ceph
  kinds:
    - id: ceph-not-ready
      title: Ceph does not start
      entity: host
      severity: major
      after: 5m
      means: Ceph fails at the same step again and again on this host.
      effect: Data on the disks of this host cannot be reached.
      remedy:
        - do: Read which step fails, and why.
          run: roost host health HOST
        - do: Read the warnings of Ceph.
          run: roost host logs HOST --component ceph --priority warning
      service: major
      holds: last
      causes: [filesystem-full, filesystem-read-only, disk-missing, disk-locked]

    - id: ceph-silent
      title: Ceph does not answer
      entity: ceph
      severity: critical
      after: 1m
      means: The monitor, which keeps the map of the storage, does not answer.
      effect: Programs that use stored data may go on for a while. Others cannot reach theirs.
      remedy:
        - do: Read the warnings of Ceph on the first controller.
          run: roost host logs HOST --component ceph --priority warning
        - do: If that does not help, restart this controller.
          run: roost host restart HOST --wait
      service: critical
      holds: all
      among: ceph
      causes: [host-offline, host-restart-late, ceph-not-ready, filesystem-full, filesystem-read-only]

    - id: ceph-stopped
      title: Stored data cannot be reached
      entity: ceph
      severity: critical
      after: 1m
      means: Too many disks are away, so Ceph cannot read or write some of its data.
      effect: Applications and virtual machines that need this data hang.
      remedy:
        - do: Bring back the hosts and disks that are away.
          run: ceph osd tree
        - do: Do not wipe or remove any disk now.
      service: critical
      holds: all
      among: ceph
      causes: [host-offline, host-restart-late, disk-missing, disk-locked, ceph-disk-down, ceph-not-ready]

    - id: ceph-copies-missing
      title: Stored data has too few copies
      entity: ceph
      severity: major
      after: 10m
      means: Some data has fewer copies than it should have.
      effect: Everything works. If another disk fails, data may be lost.
      remedy:
        - do: Wait while Ceph makes new copies, and watch that the number falls.
          run: ceph status
        - do: If it does not fall for an hour, replace the disk that is away.
      holds: all
      among: ceph
      causes: [host-offline, host-restart-late, disk-missing, disk-locked, ceph-disk-down, ceph-not-ready]

    - id: ceph-disk-down
      title: Disk of Ceph is down
      entity: host/disk
      severity: major
      after: 5m
      quiet: 5m
      means: The service of one storage disk does not run.
      effect: Everything works, with one copy of the data fewer.
      remedy:
        - do: Push the disk in again.
        - do: Read why its service does not run.
          run: roost host logs HOST --component ceph --priority err
        - do: If the disk is dead, replace it, and set gone to true in its entry of the configuration.
          run: roost site config --edit
      holds: last
      causes: [ceph-not-ready, disk-locked]

    - id: ceph-full
      title: Storage is almost full
      entity: ceph
      severity: major
      limit: {value: 85, margin: 5, unit: "% used on the fullest disk"}
      worse: {severity: critical, limit: 95}
      means: At least one disk of Ceph has little space left.
      effect: At 95 %, all writing stops.
      remedy:
        - do: Delete data that nobody needs, or add a disk today.
          run: ceph df
        - do: To add a disk, name it in the site's configuration.
          run: roost site config --edit
      service: critical
      holds: all
      among: ceph
      holdsFrom: critical

    - id: ceph-monitor-down
      title: Monitor of Ceph is down
      entity: host
      severity: major
      after: 1m
      means: One of several monitors, which keep the map of the storage, does not answer.
      effect: Everything works. If more monitors fail, storage stops.
      remedy:
        - do: Bring this host back before you restart another one.
          run: roost host health HOST
      holds: all
      among: ceph
      causes: [ceph-not-ready]
      planned: true

    - id: ceph-damaged
      title: Stored data is damaged
      entity: ceph
      severity: major
      worse: {severity: critical, when: no whole copy is left of some data}
      means: Ceph compared its copies, and some of them differ.
      effect: Ceph uses the good copies. What has none cannot be read.
      ends: the data was repaired and checked again
      remedy:
        - do: Do not delete anything.
        - do: Look up which placement groups are damaged.
          run: ceph health detail
        - do: Repair each of them.
          run: ceph pg repair GROUP
        - do: Replace the disk if it has errors.
      service: critical
      holds: all
      among: ceph
      causes: [disk-failing, disk-errors]

    - id: ceph-slow
      title: Storage is slow
      entity: ceph
      severity: minor
      after: 5m
      quiet: 15m
      means: Some requests to Ceph wait longer than 30 seconds.
      effect: Applications and virtual machines are slow, or stop for moments.
      remedy:
        - do: Look up which disk is slow, because one slows down all others.
          run: ceph health detail
      service: minor
      causes: [disk-slow, disk-errors, disk-failing, link-errors, link-slow, ceph-copies-missing, ceph-stopped]

    - id: ceph-files-down
      title: Shared file system is down
      entity: ceph
      severity: critical
      after: 1m
      means: No server of the shared file system (CephFS) is active.
      effect: Programs that use shared files hang. The files are safe.
      remedy:
        - do: Bring back the host that served the file system.
          run: ceph fs status
        - do: If it is online, read the warnings of Ceph there.
          run: roost host logs HOST --component ceph --priority warning
      service: critical
      causes: [host-offline, host-restart-late, ceph-not-ready, ceph-silent, ceph-stopped]

    - id: ceph-objects-down
      title: S3 storage does not answer
      entity: ceph
      severity: major
      after: 1m
      means: The gateway through which programs use S3 does not answer.
      effect: Programs cannot read or write objects. The objects are safe.
      remedy:
        - do: Read the warnings of Ceph on the first controller.
          run: roost host logs HOST --component ceph --priority warning
        - do: If that does not help, restart this controller.
          run: roost host restart HOST --wait
      service: major
      causes: [host-offline, host-restart-late, ceph-not-ready, ceph-silent, ceph-stopped]

    - id: ceph-other
      title: Ceph reports a problem
      entity: ceph
      severity: minor
      worse: {severity: critical, when: Ceph calls it an error}
      after: 15m
      means: Ceph warns of something for which there is no other alarm.
      effect: The alarm quotes the warning, which says what may happen.
      remedy:
        - do: Read what Ceph says, and look its words up in Ceph's manual.
          run: ceph health detail
      service: critical

- area: OpenStack
  kinds:
    - id: openstack-not-ready
      title: OpenStack does not start
      entity: host
      severity: major
      after: 5m
      means: OpenStack fails at the same step again and again on this host.
      effect: Virtual machines of this host may be down, and new ones do not start.
      remedy:
        - do: Read which step fails, and why.
          run: roost host health HOST
        - do: Read the warnings of OpenStack.
          run: roost host logs HOST --component openstack --priority warning
      service: major
      holds: last
      causes: [ceph-stopped, ceph-not-ready, filesystem-full, filesystem-read-only, openstack-database-down]

    - id: openstack-silent
      title: OpenStack does not answer
      entity: openstack/service
      severity: major
      worse: {severity: critical, when: nobody can sign in (Keystone)}
      after: 1m
      means: The API of one of OpenStack's services does not answer.
      effect: Running virtual machines go on. Changes that need this service fail.
      remedy:
        - do: Read the warnings of OpenStack on the first controller.
          run: roost host logs HOST --component openstack --priority warning
        - do: If that does not help, restart this controller.
          run: roost host restart HOST --wait
      service: major
      causes: [host-offline, host-restart-late, openstack-not-ready, openstack-database-down, openstack-queue-stuck]

    - id: openstack-database-down
      title: OpenStack's database is down
      entity: openstack
      severity: critical
      after: 30s
      means: The database, in which all services keep their records, does not answer.
      effect: Running virtual machines go on. Nothing can be changed in OpenStack.
      remedy:
        - do: Check that the controller's disk is not full.
          run: roost host health HOST
        - do: Read the last lines of the database.
          run: roost host logs HOST --unit openstack-database.service
        - do: If that does not help, restart this controller.
          run: roost host restart HOST --wait
      service: critical
      causes: [host-offline, host-restart-late, filesystem-full, filesystem-read-only, memory-exhausted]

    - id: openstack-queue-stuck
      title: OpenStack's services do not hear each other
      entity: openstack
      severity: major
      after: 5m
      quiet: 5m
      means: Messages between OpenStack's services wait, and nobody reads them.
      effect: Running virtual machines go on. New ones do not start.
      remedy:
        - do: Read the last lines of the message queue.
          run: roost host logs HOST --unit openstack-queue.service
        - do: If that does not help, restart this controller.
          run: roost host restart HOST --wait
      service: major
      causes: [host-offline, host-restart-late, openstack-database-down, memory-exhausted]

    - id: hypervisor-down
      title: Host starts no virtual machines
      entity: host
      severity: major
      after: 1m
      means: The host is online, but OpenStack's compute service there does not answer.
      effect: Running virtual machines go on. They cannot be changed, and new ones do not start here.
      remedy:
        - do: Read the last lines of the compute service.
          run: roost host logs HOST --unit openstack-nova-compute.service
        - do: If that does not help, restart the host.
          run: roost host restart HOST --wait
      service: major
      holds: last
      causes: [openstack-not-ready, openstack-queue-stuck, openstack-database-down]

    - id: network-agent-down
      title: Virtual networks are not updated
      entity: host
      severity: major
      after: 1m
      means: The service that sets up virtual networks on this host does not answer.
      effect: Existing connections go on. New virtual machines get no network here.
      remedy:
        - do: Read its last lines before you change anything.
          run: roost host logs HOST --unit openstack-ovn-controller.service
        - do: If that does not help, restart the host.
          run: roost host restart HOST --wait
      service: major
      holds: last
      causes: [openstack-not-ready]

    - id: provider-network-cut
      title: Virtual machines lost an outside network
      entity: openstack/network
      severity: major
      after: 1m
      means: No host has a working cable to a physical network that virtual machines use.
      effect: These virtual machines cannot be reached from outside.
      remedy:
        - do: Check the cables and the VLAN of this network.
          run: openstack network show NAME
      service: major
      causes: [link-down, host-offline]

    - id: machine-failed
      title: Virtual machine is down
      entity: openstack/machine
      severity: major
      after: 1m
      means: The virtual machine failed or stopped, and nobody asked for it.
      effect: Whatever runs in this virtual machine is down.
      remedy:
        - do: Start it again.
          run: openstack server start SERVER
        - do: If it fails again, read the reason.
          run: openstack server show SERVER
      service: major
      causes: [host-offline, host-restart-late, hypervisor-down, ceph-stopped, memory-exhausted]

    - id: machine-stranded
      title: Virtual machine has no host
      entity: openstack/machine
      severity: critical
      after: 5m
      means: The host of this virtual machine is offline, and no other host could start it.
      effect: Whatever runs in this virtual machine is down.
      remedy:
        - do: Bring its host back, or free memory on another host.
          run: roost host list
      service: critical
      causes: [host-offline, host-restart-late]
      planned: true

    - id: machine-change-long
      title: Change of a virtual machine takes long
      entity: openstack/machine
      severity: minor
      after: 15m
      means: The virtual machine is being started, moved, resized or rebuilt, and does not get ready.
      effect: It may be slow or away until the change ends.
      remedy:
        - do: Look up how far the change is.
          run: openstack server migration list --server SERVER
        - do: Wait as long as data still moves, and abort the change when it does not.
      causes: [openstack-queue-stuck, hypervisor-down, ceph-slow, ceph-stopped, link-slow]

    - id: machine-unconfirmed
      title: Change of a virtual machine needs confirmation
      entity: openstack/machine
      severity: warning
      after: 24h
      means: The virtual machine was resized or moved, and OpenStack waits for your answer.
      effect: It works, but takes up space on two hosts.
      remedy:
        - do: Check that the virtual machine works, then confirm the change.
          run: openstack server resize confirm SERVER
        - do: Or undo the change.
          run: openstack server resize revert SERVER

    - id: machines-together
      title: Virtual machines share one host
      entity: openstack/group
      severity: minor
      after: 10m
      means: These virtual machines should run on different hosts, but run on the same one.
      effect: They work. If the host fails, all of them are down.
      remedy:
        - do: Look up which virtual machines belong to the group.
          run: openstack server group show GROUP
        - do: Move one of them when another host has room.
          run: openstack server migrate SERVER --live-migration
      causes: [host-offline]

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

- area: Other programs
  kinds:
    - id: custom
      title: Program reports a problem
      entity: host/program
      means: A program that is not part of Roost raised this alarm.
      effect: The alarm quotes the program, which says what may happen.
      remedy:
        - do: Follow the instructions of the program, if the alarm has any.
        - do: If it has none, read the latest warnings of the host.
          run: roost host logs HOST --priority warning

    - id: alarms-merged
      title: More alarms than can be shown
      entity: host
      severity: warning
      means: One source raised more alarms than the site keeps.
      effect: The most severe ones are shown. The others are only counted.
      remedy:
        - do: Solve the alarms that are shown, and others take their place.
          run: roost alarm list --all

- area: Fleet and hub
  kinds:
    - id: hub-unreachable
      title: Site cannot reach its hub
      entity: site
      severity: minor
      after: 10m
      means: The active controller cannot connect to the hub of the site's fleet. It keeps trying.
      effect: The site works. The hub shows old data, and cannot update it or connect users to it.
      remedy:
        - do: Show the cause, then check the hub, and the site's uplink, name servers and proxy.
          run: roost site membership
        - do: If the gate hub:link prevents an update, start it with --despite hub-unreachable.

    - id: site-replaced
      title: Another machine has replaced this host
      entity: site
      severity: critical
      means: An admin of the fleet has retired this controller, because another machine runs the site from its backups.
      effect: Pods, VMs, service groups and backups remain stopped on this host. Its disks keep their data.
      remedy:
        - do: Turn this host off.
        - do: To use it again, turn the other machine off, and undo the replacement.
          run: roost site replace NAME --undo

    - id: change-undone
      title: Network change cut off the hub
      entity: site
      severity: minor
      means: The active controller could not connect to the hub for 10 minutes after a change of its network settings.
      effect: The previous values apply again, unless the alarm's text reports otherwise. Other settings are kept.
      remedy:
        - do: Find the change, then correct it, or repeat it if the hub or the uplink was down.
          run: roost audit
      ends: one of these settings changes again, or 7 days have passed

    - id: fleet-move-failed
      title: Move to another fleet failed
      entity: site
      severity: minor
      means: The hub of the other fleet did not serve the site within 10 minutes after the move began.
      effect: The site remains in its fleet. The other fleet has no access, but may list the site.
      remedy:
        - do: Show the cause, allow the other hub in the site's firewall and proxy, and repeat the move.
          run: roost site membership
      ends: another move begins, or 7 days have passed

    - id: hub-url-outdated
      title: Site depends on a former hub URL
      entity: site
      severity: minor
      after: 10m
      means: The site cannot connect to any URL of the fleet's charter, and uses one that was removed from it.
      effect: The site is cut off when the hub no longer responds at that URL.
      remedy:
        - do: Allow the charter's URLs in the site's firewall, proxy and name servers.
          run: roost site membership

    - id: hub-request-refused
      title: Site refused a request of its hub
      entity: site
      severity: major
      means: The hub sent a document, an order or a release that is not valid for this site.
      effect: Nothing was changed. Unless a user made a mistake, the hub may be compromised.
      remedy:
        - do: Find out who started the campaign, or changed the fleet's documents.
          run: roost fleet audit
      ends: the hub withdraws the request

    - id: site-no-quorum
      title: Site has no quorum
      entity: site
      severity: critical
      means: >-
        Only controllers without quorum have reached the hub for 2 minutes. Only the hub raises this alarm.
      effect: >-
        The site cannot be changed, and its workloads do not fail over. The hub shows its last report, and connects
        users only for diagnosis and recovery.
      remedy:
        - do: Show which controllers are missing, then power them on or repair their network.
          run: roost site status --site hub:NAME
        - do: If they are lost for good, make sure that they are off, and continue the site with a remaining one.
          run: roost site recover-quorum --site hub:NAME --recovery-key FILE --dry-run

    - id: site-silent
      title: Site is silent
      entity: site
      severity: major
      means: The hub has had no heartbeat from the site for 10 minutes. Only the hub raises this alarm.
      effect: The site may be down, or only its uplink. The hub shows its last report.
      remedy:
        - do: Check the site's power and uplink; its last report may show the cause.
          run: roost fleet show NAME

    - id: sites-silent
      title: Many sites are silent
      entity: site
      severity: critical
      means: A fifth of a group's sites, and at least three, became silent within 5 minutes. Only the hub raises this alarm.
      effect: It replaces the alarms of these sites. They probably share a cause, such as a carrier.
      remedy:
        - do: List the sites, and check what they have in common.
          run: roost fleet sites --select state=silent

    - id: site-flapping
      title: Site's link is unstable
      entity: site
      severity: minor
      means: The site has connected six times within 30 minutes. Only the hub raises this alarm.
      effect: Calls and downloads are interrupted, and campaigns are delayed.
      remedy:
        - do: Check the site's uplink, and the timeouts of the proxies and load balancers before the hub.
          run: roost fleet show NAME

    - id: site-never-seen
      title: Site has never reported
      entity: site
      severity: minor
      means: >-
        The site has sent no report, 10 minutes after it joined or an hour after its installation began.
        Only the hub raises this alarm.
      effect: The hub cannot monitor, update or reach the site.
      remedy:
        - do: With direct access to the site, show why its link is down.
          run: roost site membership
        - do: If it has joined with --offline, import its report.
          run: roost fleet import FILE

    - id: site-calling
      title: Machine waits for its installation
      entity: site
      severity: minor
      means: >-
        A machine booted the medium of a planned site 10 minutes ago or more, and is not installed yet. Only the hub
        raises this alarm.
      effect: The site does not run.
      remedy:
        - do: Install it, on the computer that has added the site.
          run: roost site install hub:NAME

    - id: site-behind
      title: Site is behind its target
      entity: site
      severity: minor
      means: A finished campaign selects the site, but the site runs an older release. Only the hub raises this alarm.
      effect: The campaign does not try the site again, because a person may have rolled it back or skipped it.
      remedy:
        - do: Show its releases, then start a campaign that selects the site.
          run: roost fleet show NAME

    - id: site-doubled
      title: Site has two active controllers
      entity: site
      severity: critical
      means: Two controllers take turns on the site's link to the hub. Only the hub raises this alarm.
      effect: A copy of the site may be running, for example after a restore. Its reports are unreliable.
      remedy:
        - do: Find the second controller, and power it off.
          run: roost fleet show NAME

    - id: site-drifted
      title: Configuration differs from its order
      entity: site
      severity: warning
      means: A setting that the fleet's directory owns was changed at the site. Only the hub raises this alarm.
      effect: The change stays, and the site gets no new orders.
      remedy:
        - do: Show the settings; adopt or discard the change by applying the directory with --overwrite.
          run: roost fleet show NAME

    - id: site-backup-old
      title: Site's backups at hub are outdated
      entity: site
      severity: minor
      means: The site is connected, but has uploaded no new backup for two days. Only the hub raises this alarm.
      effect: A restore from the hub would lose more changes.
      remedy:
        - do: Check the free space of the hub, and the site's own backups.
          run: roost fleet backups NAME

    - id: hub-backup-old
      title: Hub's own backup is outdated
      entity: site
      severity: major
      means: The hub has made no backup of itself for two days, or its first has failed. Only the hub raises this alarm.
      effect: A restore of the hub would lose more labels, campaigns, receivers and audit records.
      remedy:
        - do: Fix the cause that the alarm names; the hub tries again each hour.
          run: roost hub backups

    - id: hub-standby-missing
      title: Hub has no standby
      entity: site
      severity: minor
      means: The hub runs with --standby, but no other has been ready for 10 minutes. Only the hub raises this alarm.
      effect: If this hub fails, the fleet has none until you repair one.
      remedy:
        - do: Start the hub on the other server, and read its log if it exits.
          run: roost fleet status

    - id: hub-disk-low
      title: Hub's disk is nearly full
      entity: site
      severity: major
      means: Less than 2 GiB are free in the hub's directory. Only the hub raises this alarm.
      effect: The hub refuses backups and releases, and makes no deltas, if they would leave less than 1 GiB.
      remedy:
        - do: Enlarge the disk, or remove releases that no site runs with roost fleet release remove.
          run: roost fleet release list

    - id: campaign-stopped
      title: Campaign has stopped
      entity: site
      severity: major
      means: A canary failed or made no progress, or too many other sites failed. Only the hub raises this alarm.
      effect: No further site begins. Sites that are done stay as they are.
      remedy:
        - do: Show the failures, then abort or resume the campaign.
          run: roost campaign status

    - id: campaign-paused
      title: Campaign remains paused
      entity: site
      severity: minor
      means: A person paused the campaign a day ago, or a restore of the hub did. Only the hub raises this alarm.
      effect: No further site begins, including new sites and those that were silent.
      remedy:
        - do: Show the campaign, then resume or abort it.
          run: roost campaign list

    - id: campaign-incomplete
      title: Campaign has ended with failures
      entity: site
      severity: major
      means: The campaign is done, but some sites failed, too few to stop it. Only the hub raises this alarm.
      effect: These sites may be missing the release or the configuration. The campaign does not try them again.
      remedy:
        - do: Show the failures and repair the sites, before roost campaign resume --accept-failures continues the campaign.
          run: roost campaign status
      ends: you accept the failures

- area: Services
  kinds:
    - id: service-failed
      title: Service has failed
      entity: host/service
      severity: major
      after: 1m
      means: A service on this host exited with an error and is not restarted automatically.
      effect: The functions of this service are unavailable on this host.
      remedy:
        - do: Read the service's log to find the cause.
          run: roost host logs HOST --unit SERVICE
        - do: After fixing the cause, restart the host.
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
      effect: The service recovers automatically, but is briefly unavailable each time.
      remedy:
        - do: Read the service's log to find the cause.
          run: roost host logs HOST --unit SERVICE
      causes: [service-failed, memory-exhausted, filesystem-full]

    - id: service-files-short
      title: Service has too many open files
      entity: host/service
      severity: minor
      limit: {value: 90, margin: 10, unit: "% of its open file limit"}
      worse: {severity: major, limit: 98}
      means: The service is close to its limit of open files and connections.
      effect: It will soon refuse new connections.
      remedy:
        - do: Restart the host at a convenient time, which restarts the service.
          run: roost host restart HOST --wait
        - do: Report the problem to the service's maintainer, because it is probably a leak.
      service: major

    - id: service-alone
      title: Service has lost redundancy
      entity: site/service
      severity: major
      after: 1m
      means: A service group has fewer standby hosts than configured.
      effect: The service works, but may stop if another host fails.
      remedy:
        - do: See why the other hosts are not eligible, and restore or add one.
          run: roost service show SERVICE
      causes: [host-offline, host-restart-late, service-failed]

    - id: service-group-down
      title: Service group is down
      entity: site/service
      severity: critical
      after: 1m
      means: No instance of this service group is active.
      effect: The service is unavailable.
      remedy:
        - do: See what the instances are waiting for, or why they failed.
          run: roost service show SERVICE
        - do: After fixing a failure, retry at once.
          run: roost service clear SERVICE
      service: critical

    - id: service-group-degraded
      title: Service group is degraded
      entity: site/service
      severity: minor
      worse: {severity: major, when: an instance or a unit with major impact is down}
      after: 1m
      means: An instance of this service group is not active, or one of its units keeps failing.
      effect: Part of the service is unavailable.
      remedy:
        - do: See which instance or unit is affected, and why.
          run: roost service show SERVICE
      service: major
      causes: [host-offline, host-restart-late]

    - id: service-group-start-failed
      title: Service group did not start
      entity: site/service
      severity: minor
      means: An instance of this service group failed to start on a host.
      effect: A failover to that host may fail too. Updates wait, because its release may be the cause.
      remedy:
        - do: Find the unit that failed, and read its log on that host.
          run: roost service show SERVICE
        - do: After fixing the cause, clear the failure.
          run: roost service clear SERVICE
      holds: updates

    - id: messages-undelivered
      title: Notifications cannot be delivered
      entity: receiver
      severity: minor
      worse: {severity: major, after: 24h}
      after: 15m
      means: A receiver does not accept notifications, or a mail relay rejects one of its addresses.
      effect: This receiver misses new alarms. Notifications are queued, and only those that it rejects are lost.
      remedy:
        - do: Check that the receiver is running and that its address is correct.
          run: roost receiver test NAME
      causes: [gateway-unreachable, names-unanswered]

    - id: receiver-invalid
      title: Receiver has an invalid setting
      entity: receiver
      severity: minor
      means: An earlier release accepted an invalid setting for this receiver, such as heartbeats to a chat.
      effect: The receiver gets alarms, but the setting is ignored.
      remedy:
        - do: Add the receiver again under the same name, without that setting.
          run: roost receiver list

    - id: log-receiver-lost
      title: Log server is unreachable
      entity: host
      severity: minor
      after: 15m
      means: The host cannot send its logs to the log server.
      effect: The host buffers its logs until its log space is full.
      remedy:
        - do: Check that the log server is running and that its address is correct.
          run: roost host config HOST
        - do: If its certificate is not trusted, add the issuer to certificateAuthorities.
          run: roost site config --edit
      causes: [gateway-unreachable, names-unanswered]

    - id: volume-failed
      title: Volume returns errors
      entity: host/filesystem
      severity: major
      means: The kernel has stopped the file system of a mounted volume, or Ceph has blocklisted its client.
      effect: The pods or the service group that use the volume cannot write to it.
      remedy:
        - do: Find the volume's claim and delete its pods, so that it is checked and mounted again.
          run: kubectl get persistentvolumes
        - do: Or restart the service group that has the volume.
          run: roost service restart SERVICE
      service: major

    - id: volume-damaged
      title: Volume needs a repair
      entity: host/filesystem
      severity: major
      means: The file system of a volume has errors that cannot be corrected without a risk to files.
      effect: The pods or the service group that use the volume cannot start.
      remedy:
        - do: Take a snapshot of the volume, and repair it.
          run: roost volume repair VOLUME --wait
      service: major

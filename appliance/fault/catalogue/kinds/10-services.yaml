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
      effect: Nobody learns of new alarms this way. Messages wait, and only those that the receiver rejects are lost.
      remedy:
        - do: Check that the receiver works, and that its address is right.
          run: roost receiver test NAME
      causes: [gateway-unreachable, names-unanswered]

    - id: receiver-invalid
      title: Receiver has an invalid setting
      entity: receiver
      severity: minor
      means: An earlier release accepted a setting of this receiver that cannot work, such as heartbeats to a chat.
      effect: The receiver gets alarms, but the setting is ignored.
      remedy:
        - do: Add the receiver again under the same name, without that setting.
          run: roost receiver list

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

- area: Applications
  kinds:
    - id: application-failed
      title: Version of an application has failed
      entity: application
      severity: minor
      worse: {severity: major, when: no version of the application runs}
      after: 0s
      quiet: 10s
      means: The configured version of this application could not be installed, or did not become ready.
      effect: The former version continues, if there is one. The site does not try again by itself.
      remedy:
        - do: Show the reason, and the events of its pods.
          run: roost app show NAME
        - do: Configure a corrected version, or return the configuration to the running one.
          run: roost app rollback NAME
        - do: If the cause was at the site, remove it and try again.
          run: roost app retry NAME
      service: major

    - id: application-unready
      title: Application is not ready
      entity: application
      severity: major
      after: 2m
      quiet: 1m
      means: The running version of this application has fewer ready pods than it should.
      effect: The application is down, or has fewer replicas than desired.
      remedy:
        - do: Show which of its workloads are not ready.
          run: roost app show NAME
        - do: If that began with an upgrade, return to the previous version.
          run: roost app rollback NAME
      service: major
      causes: [host-offline, kubernetes-silent, kubernetes-node-lost, kubernetes-node-short, kubernetes-volume-full]

    - id: application-stalled
      title: Change of an application is stalled
      entity: application
      severity: minor
      after: 10m
      quiet: 1m
      means: The site cannot bring this application to its configured state, for example because its package is missing.
      effect: The application stays as it is. The site continues when the cause is gone.
      remedy:
        - do: Show what it waits for.
          run: roost app show NAME
        - do: If its package is missing, send that to the site.
          run: roost app push FILE
      causes: [kubernetes-silent, registry-full, registry-incomplete]

- area: Certificates
  kinds:
    - id: certificate-late
      title: Host certificate renewal is overdue
      entity: host
      severity: minor
      limit: {value: 20, below: true, unit: days left}
      worse: {severity: major, limit: 7}
      means: The host should have renewed its certificate at least ten days ago.
      effect: Nothing is affected yet.
      remedy:
        - do: Read the log to see why the renewal fails.
          run: roost host logs HOST --component roost --priority warning
        - do: Check that the host's clock is correct.
      holds: last
      causes: [clock-apart]

    - id: certificate-expired
      title: Host certificate has expired
      entity: host
      severity: major
      means: The host did not renew its certificate in time.
      effect: The site still accepts the host, but other services reject its certificate.
      remedy:
        - do: Read the log to see why the renewal fails.
          run: roost host logs HOST --component roost --priority warning
        - do: After fixing the cause, restart the host to retry the renewal.
          run: roost host restart HOST --wait
      service: major
      holds: last
      causes: [clock-apart]
      independent: true

    - id: component-certificate-late
      title: Component certificate renewal is overdue
      entity: host/component
      severity: minor
      worse: {severity: major, when: less than 7 days are left}
      means: Kubernetes, Ceph or OpenStack should have renewed a certificate ten days ago.
      effect: Nothing is affected yet. The component stops when the certificate expires.
      remedy:
        - do: Read the log to see why the renewal fails.
          run: roost host logs HOST --component roost --priority warning
        - do: After fixing the cause, restart the host to retry the renewal.
          run: roost host restart HOST --wait
      holds: last
      causes: [clock-apart]

    - id: authority-expiring
      title: Site's certificate authority expires soon
      entity: site
      severity: warning
      limit: {value: 180, below: true, unit: days left}
      worse: {severity: major, limit: 30}
      means: A controller's intermediate CA, or the site's root CA, expires soon.
      effect: After it expires, browsers and S3 and OpenStack clients refuse to connect. Hosts stay connected.
      remedy:
        - do: Renew the controllers' CAs with the site's root key.
          run: roost site authority renew --root-key FILE
        - do: If the root CA expires, create a new site, because it cannot be renewed.

    - id: operator-certificate-expiring
      title: Operator certificate expires soon
      entity: operator
      severity: warning
      limit: {value: 30, below: true, unit: days left}
      retired: true
      means: Release 0.4 and earlier raised it before the date in an operator's certificate.
      effect: There is none, because the site checks the key and not the date.
      remedy:
        - do: If the operator no longer uses the site, remove them.
          run: roost operator remove OPERATOR

    - id: console-certificate-expiring
      title: Console certificate expires soon
      entity: site
      severity: minor
      limit: {value: 21, below: true, unit: days left}
      worse: {severity: major, limit: 7}
      means: The certificate that you installed for the web console expires soon.
      effect: After it expires, browsers show a warning when users open the console.
      remedy:
        - do: Request a new certificate from its issuer, and install it.
          run: roost site certificate install CERTIFICATE KEY

    - id: link-certificate-expiring
      title: 802.1X certificate expires soon
      entity: host/link
      severity: minor
      limit: {value: 30, below: true, unit: days left}
      worse: {severity: major, limit: 7}
      means: The client certificate with which a NIC authenticates to its switch port expires soon.
      effect: After it expires, the switch disconnects the NIC at its next authentication.
      remedy:
        - do: Request a new certificate from its issuer, and replace client-certificate and client-key.
          run: roost host config HOST --edit
      holds: last

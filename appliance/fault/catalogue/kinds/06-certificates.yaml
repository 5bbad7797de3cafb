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
      independent: true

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
      means: The certificate authority of a controller, or the site's root, expires soon.
      effect: After that day, browsers and clients of S3 and OpenStack refuse to connect. Hosts stay connected.
      remedy:
        - do: Get the site's root key, and renew the authorities of the controllers with it.
          run: roost site authority renew --root-key FILE
        - do: If the site's own authority expires, create a new site, because a root cannot be renewed.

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

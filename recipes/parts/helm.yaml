# Helm, for the setting applications. Without that nothing runs; with it, the active controller starts Helm in a sandbox.
component: {name: helm, of: helm}
programs:
  - name: helm
    modules:
      - {path: helm.sh/helm/v4, version: v4.3.2}
    package: helm.sh/helm/v4/cmd/helm
    stamps: {helm.sh/helm/v4/internal/version.version: v4.3.2}
    target: /usr/bin/helm

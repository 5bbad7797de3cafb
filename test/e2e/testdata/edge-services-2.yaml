# Release 2 passes its health gates, but web does not start.
include: [edge-services.yaml]
name: edge
version: 2.0.0
units:
  define:
    web.service.d/50-broken.conf: "[Service]\nExecStartPre=/bin/false\n"

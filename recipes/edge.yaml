# The small edge node: kernel, systemd, network, ssh and roostd. Unknown machines also boot it for discovery.
include:
  - parts/base.yaml
  - parts/kernel.yaml
  - parts/network.yaml
  - parts/roostd.yaml
  - parts/slim.yaml
optionalIncludes: [parts/capture.yaml, parts/ups.yaml]
name: edge
version: 0.1.0
description: kernel, systemd, network, ssh and roostd
architecture: amd64

needs: {memory: 2GiB}
update: {tries: 2, gateSeconds: 180}

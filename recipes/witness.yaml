# The third vote beside two servers: the store, the guard and Ceph's monitor. Only a witness can install it.
include:
  - parts/base.yaml
  - parts/kernel.yaml
  - parts/network.yaml
  - parts/roostd.yaml
  - parts/slim.yaml
  - parts/ceph-monitor.yaml
name: witness
version: 0.1.0
description: a witness with the monitor of Ceph 18.2
architecture: amd64
component: witness

needs: {memory: 1GiB}
update: {tries: 2, gateSeconds: 300}

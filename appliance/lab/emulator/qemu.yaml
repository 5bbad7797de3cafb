# Debian 13's QEMU with all that it needs, as a recipe: resolved and verified like an image, and never built into one.
base:
  distribution: debian
  minimum: essential
  suites:
    - {name: trixie, components: [main]}
    - {name: trixie-updates, components: [main]}
    - {name: trixie-security, components: [main], archive: debian-security}
name: qemu
version: 10.0.0
description: an emulator for computers whose own is older
architecture: amd64
packages:
  - qemu-system-x86

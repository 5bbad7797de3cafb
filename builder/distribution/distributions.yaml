# The fields are those of the type Distribution.
- name: debian
  title: Debian
  like: debian
  components: [main, contrib, non-free, non-free-firmware]
  codenames: [stable, oldstable, oldoldstable, testing, unstable, sid, bullseye, bookworm, trixie, forky, duke]
  directories: [debian, debian-security]
  kernels: {standard: ARCH, cloud: cloud-ARCH, realtime: rt-ARCH}
  emulator: qemu-user
  firmware:
    components: [main, non-free-firmware]
    packages:
      all: [firmware-ast, firmware-bnx2, firmware-bnx2x, firmware-cavium, firmware-intel-misc, firmware-linux-free,
            firmware-misc-nonfree, firmware-myricom, firmware-netxen, firmware-qlogic, firmware-realtek]
      amd64: [amd64-microcode, intel-microcode]
- name: ubuntu
  title: Ubuntu
  like: ubuntu debian
  experimental: true
  components: [main, restricted, universe, multiverse]
  codenames: [jammy, noble, resolute]
  directories: [ubuntu, ubuntu-ports]
  kernels: {standard: generic, realtime: realtime}
  modules: linux-modules-extra-

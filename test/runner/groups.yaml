# The groups of expensive scenarios. A record of such a scenario counts until an input of its group changes.
#
#   packages  Go packages. Their inputs are their own files, those of all that they import, and the versions of modules
#   paths     directories and files, without what they import. The site's managers all import the API, the
#             configuration and the store, so their imports would not tell one group from another.
#   misses    what can change without a new run. The gate tests it in other ways.

- name: own-kernel
  paths: [recipes, appliance/component, appliance/linux, appliance/roostd, appliance/volumed, appliance/manager/config,
          appliance/manager/service/verify, builder/assemble]
  packages: [./appliance/initrd, ./updater/..., ./builder/pack]
  misses: the API, the types of the configuration, the store, the host, software and fault managers, and the Go modules
          that the components use

- name: firmware
  paths: [recipes, appliance/linux, appliance/roostd, appliance/manager/config, appliance/manager/host/encryption,
          appliance/manager/host/enroll, appliance/manager/fault/journal, appliance/manager/fault/local,
          appliance/manager/fault/probe, appliance/manager/service/guard, appliance/manager/software, builder/assemble,
          builder/firmware]
  packages: [./appliance/initrd, ./updater/..., ./pxe/..., ./builder/pack, ./images/keys]
  misses: the API, the types and defaults of the configuration, the store, the verbs, the rest of the host and fault
          managers, and the Go modules that the managers use

- name: upstream
  paths: [recipes, appliance/component, appliance/linux, appliance/volumed, appliance/manager/config/firewall,
          builder/container, builder/program, builder/toolchain]
  misses: the API, the types of the configuration, the site's managers, the assembly of images, and the Go modules that
          the components use

- name: packaging
  paths: [Makefile, main.go, main_linux.go, main_other.go, recipes, appliance/cli, appliance/lab, builder/command]
  packages: [./builder, ./builder/install]
  misses: the verbs and programs inside the packages, and whether each of them still works on Windows and macOS

# The recipe language. Reference and Schema are generated from this file, and language_test.go compares it with the
# decoder. The fields of a key are those of the type key in language.go.
introduction: |
  # Recipes

  A recipe is a YAML file that defines the contents of an image. This page lists every key.
  [Build your own image](../build/images.md) explains the tasks.

  ```yaml
  # recipe
  include: ["roost:edge.yaml"]
  name: shop
  version: 1.0.0
  packages: [nginx]
  ```

  Roost reports each error with its file, line and column, and suggests a fix. Unknown keys, duplicate keys and empty
  values are errors. So are YAML anchors, aliases, merge keys and tags: use `include` instead. Recipes have no variables
  and no conditions; generate the files if you need many variants. A recipe file may be up to 1 MiB.

  Paths of local files are relative to the recipe file that names them.

  ## Includes and layers

  Included files are read first, in order, and each file only once. The including file is then merged on top:

  - A scalar replaces the included value.
  - A list is appended to the included list.
  - A list entry with the same identity as an included entry replaces it. The identity is `path` in `files` and
    `state`; `port` and `protocol` in `ports`; the unit in `units`; and `name` in `base.suites`, `archives`, `users`,
    `groups`, `programs`, `oci`, `services` and `gates`.

  Every file that lists `packages` is one layer of the image. The lock groups packages by layer, so a change in the top
  layer rebuilds only that layer.

  A key that is marked as required at the top level may be set in the recipe or in any file that it includes.

  ## Changes that need a new lock

  Run `roost lock` after you change any of these: `name`, `architecture`, `boot`, `base`, `archives`, `packages`, `pins`,
  `exclude`, `provided`, `kernel.flavour`, `kernel.version`, `kernel.firmware`, the `modules`, `package`, `commands` or
  `main` of a locked program, an `oci` image with `from`, the content of a local `.deb` file, or the name of an included
  file that lists packages. Other changes, such as `files`, `units` or `version`, only need `roost build`.

  ## Types

  | Type | Format |
  |---|---|
  | string | Any YAML scalar, read as written: `13.10` stays `13.10`. |
  | integer | A decimal number. |
  | boolean | `true` or `false`. |
  | size | An integer with `KiB`, `MiB`, `GiB` or `TiB`, such as `512MiB`. It must be a multiple of 1 MiB. |
  | duration | A time from `1s` to `24h`, such as `45s` or `2m`. |
  | mode | Octal permissions, such as `0644`. |
  | path | A clean absolute path in the image. It may not be under `/var`, `/run`, `/tmp`, `/dev`, `/proc`, `/sys`, `/boot` or `/efi`. Write `/usr/bin`, `/usr/sbin` and `/usr/lib` instead of `/bin`, `/sbin` and `/lib`. |
  | pattern | `*` matches within one path element, `**` matches any number of elements, and `?` matches one character. A pattern that matches a directory also matches everything under it. |

keys:
  - name: include
    type: string
    list: true
    doc: >-
      Recipe files to merge below this one. `roost:NAME` is a recipe or part that ships with `roost`;
      `roost recipe list --parts` lists the parts. A single file needs no brackets.
    example: |
      include: ["roost:parts/base.yaml", "roost:parts/kernel.yaml"]

  - name: optionalIncludes
    type: string
    list: true
    doc: >-
      Recipe files to merge on top of this one. `roost lock` always reads them. A lock that was written without some of
      them still builds, without those and with a warning. A shipped part can thus gain programs without invalidating
      the locks of the recipes that include it.
    example: |
      optionalIncludes: ["roost:parts/8021x.yaml"]

  - name: name
    type: string
    pattern: name
    required: true
    doc: "Name of the release: up to 32 lowercase letters, digits and hyphens."
    example: |
      name: edge

  - name: version
    type: string
    required: true
    doc: >-
      Version of the release, in the UAPI.10 version format: up to 64 letters, digits and `. - ~ ^`.
      `roost build --version` overrides it.
    example: |
      version: 13.7.1

  - name: description
    type: string
    doc: One line that describes the recipe.
    example: |
      description: small edge node

  - name: architecture
    type: string
    values: [amd64, arm64]
    required: true
    doc: Debian architecture of the image. For `arm64`, include `roost:parts/arm64.yaml`, which sets it.
    example: |
      architecture: amd64

  - name: boot
    type: string
    values: [direct, shim]
    default: direct
    doc: How the firmware starts the boot loader. `shim` is for firmware that takes no keys, and needs Debian as the base.
    example: |
      boot: shim

  - name: base
    type: object
    required: true
    doc: The distribution that the image is built from. Recipes never name a mirror; see `--mirror`.
    keys:
      - name: distribution
        type: string
        values: [debian, ubuntu]
        default: debian
        doc: The base distribution. `ubuntu` is experimental.
      - name: replaceSuites
        type: boolean
        default: false
        doc: Discard the suites of the files that were read before this one, instead of adding to them.
      - name: minimum
        type: string
        values: [essential, required, none]
        default: required
        doc: >-
          Packages that are always installed: Debian's essential packages, those plus the packages of priority
          "required", or none.
      - name: suites
        type: object
        list: true
        doc: Suites to install from. The merged recipe needs at least one.
        keys:
          - {name: name, type: string, pattern: suite, required: true, doc: Codename of the suite.}
          - name: components
            type: string
            list: true
            values: [contrib, main, multiverse, non-free, non-free-firmware, restricted, universe]
            required: true
            doc: Components of the distribution to use.
          - name: archive
            type: string
            values: [debian, debian-security]
            derived: "`debian-security` if the name ends in `-security`, else `debian`"
            doc: The archive on the mirror that has the suite.
          - name: priority
            type: integer
            min: 1
            max: 999
            derived: "as in apt: 500, or 100 for backports and 1 for experimental"
            doc: A package comes from the suites with the highest priority, in the highest version there.
    example: |
      base:
        distribution: debian
        minimum: required
        replaceSuites: true
        suites:
          - {name: trixie, components: [main], priority: 500}
          - {name: trixie-security, components: [main], archive: debian-security}

  - name: archives
    type: object
    list: true
    doc: >-
      Third-party apt repositories. An entry corresponds to the apt line `deb [signed-by=KEY] URL SUITE COMPONENTS`.
      If several archives or suites have a package, `pins` decide first, then the priority, then the version.
      Credentials come from apt's `auth.conf` on the build computer; see apt_auth.conf(5). Unsigned archives are not
      supported: list their `.deb` files under `packages` instead.
    keys:
      - name: name
        type: string
        pattern: suite
        required: true
        doc: A name of your choice. Use it as the suite in `packages` and `pins`.
      - {name: url, type: string, required: true, doc: "An `http`, `https` or `file` URL, without credentials."}
      - name: suite
        type: string
        required: true
        doc: The vendor's suite name. For a flat repository it ends in `/`.
      - {name: components, type: string, list: true, doc: "Required, except that a flat repository has none."}
      - name: signedBy
        type: string
        required: true
        doc: A file with the archive's OpenPGP keys, or the ASCII-armored text itself.
      - name: priority
        type: integer
        min: 1
        max: 999
        derived: 500, unless the archive's release file lowers it
        doc: Priority of the archive, as for a suite.
      - {name: packages, type: pattern, list: true, derived: all, doc: Only matching packages come from this archive.}
    example: |
      archives:
        - {name: vendor, url: "https://apt.example.org", suite: stable, components: [main], signedBy: keys/vendor.asc}
        - {name: flat, url: "https://apt.example.com", suite: ./, signedBy: keys/vendor.asc, priority: 100, packages: [a*]}

  - name: packages
    type: object
    list: true
    short: true
    doc: >-
      Packages to install, with their dependencies but without the packages that they recommend. Write `NAME`,
      `NAME=VERSION`, `NAME/SUITE` or `NAME:ARCH` for a package from an archive, or an object for a standalone `.deb`
      file. The lock records the location and digest of each package. If a URL later serves a different file, that is
      an error until `roost lock --update` accepts the new file.
    keys:
      - {name: name, type: string, pattern: package, required: true, doc: The package name in the `.deb` file.}
      - {name: deb, type: string, required: true, doc: "A local file, or an `https` or `http` URL."}
      - {name: sha256, type: string, pattern: digest, doc: Expected digest of the file. Required for `http`.}
    example: |
      packages:
        - openssh-server
        - {name: agent, deb: debs/agent.deb}
        - name: driver
          deb: https://example.org/driver_550.deb
          sha256: 9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08

  - name: recommends
    type: string
    pattern: package
    list: true
    doc: >-
      Optional packages. `roost lock` adds them unless they are excluded, and an older lock still builds without them,
      with a warning. A shipped part can thus gain a package without invalidating the locks of the recipes that include
      it. The units of these packages are disabled unless `units.enable` lists them. A package joins the layer of its
      file, or the layer below if the file has no `packages`.
    example: |
      recommends: [smartmontools]

  - name: coexist
    type: string
    pattern: package
    list: true
    doc: >-
      Virtual packages of which the image may have several providers, although Debian allows only one. The providers
      must have no file in common, and the recipe must make sure that only one of them runs.
    example: |
      coexist: [time-daemon]

  - name: pins
    type: object
    list: true
    doc: Restrict the candidate versions of packages. A pin needs `version`, `suite` or both.
    keys:
      - {name: package, type: pattern, required: true, doc: The packages that the pin applies to.}
      - {name: version, type: pattern, doc: Only matching versions are candidates.}
      - {name: suite, type: string, pattern: suite, doc: Only versions from this suite or archive are candidates.}
    example: |
      pins:
        - {package: "ceph*", version: "18.2.6-*"}
        - {package: podman, suite: trixie}

  - name: exclude
    type: string
    pattern: package
    list: true
    doc: Packages that must not be installed. `roost lock` reports a conflict if another package needs one.
    example: |
      exclude: [exim4-base]

  - name: provided
    type: string
    pattern: provision
    list: true
    doc: >-
      Package names that the image provides by other means. Dependencies on them are satisfied without a package.
      Write `NAME (= VERSION)` to satisfy versioned dependencies too.
    example: |
      provided: [linux-initramfs-tool, "mail-transport-agent (= 1)"]

  - name: kernel
    type: object
    doc: >-
      The kernel and its modules. In a list of module rules, the last matching rule wins. A pattern with a `/` matches
      the path under `/usr/lib/modules/RELEASE`; any other pattern matches the module name. The dependencies of a kept
      module are kept too.
    keys:
      - name: flavour
        type: string
        values: [standard, cloud, realtime]
        doc: The kernel flavor. A release cannot be built without one. Ubuntu has no `cloud`.
      - {name: version, type: string, derived: the newest, doc: Debian version of the kernel package.}
      - name: arguments
        type: string
        list: true
        doc: Appended to the signed kernel command line. The build sets `roothash=` and `initrd=` is not allowed.
      - name: addons
        type: object
        list: true
        doc: >-
          Signed sets of kernel arguments that a site or host selects with `kernelAddons`. An entry replaces an included
          one of the same name.
        keys:
          - {name: name, type: string, required: true, doc: Words of a-z and 0-9 joined by hyphens.}
          - name: arguments
            type: string
            list: true
            required: true
            doc: Kernel parameters. Those that could bypass verified boot are refused. An empty list removes the add-on.
      - name: modules
        type: object
        list: true
        doc: Rules for the modules in the image. A module that matches no rule is kept.
        keys: &rule
          - {name: keep, type: pattern, doc: Keep the matches.}
          - {name: drop, type: pattern, doc: Drop the matches. A rule has either `keep` or `drop`.}
      - name: initrdModules
        type: object
        list: true
        derived: drivers for common disks, NICs and watchdogs
        doc: >-
          Rules for the modules in the initrd. A module that matches no rule is dropped, unless the initrd needs it to
          mount the root image.
        keys: *rule
      - name: firmware
        type: string
        values: [auto, none]
        derived: no firmware packages, and a warning about missing files
        doc: >-
          With `auto`, `roost lock` pins the distribution's packages of device firmware and CPU microcode, except those
          in `exclude`. The image and the initrd get the files that their modules declare. `none` adds no packages, and
          disables the warning.
      - name: firmwareFiles
        type: object
        list: true
        doc: >-
          Rules for firmware and microcode, by path under `/usr/lib/firmware`. A kept file goes into the image and the
          initrd even if no module declares it. A dropped file is not added to either, and is not reported as missing.
        keys: *rule
    example: |
      kernel:
        flavour: standard
        version: 6.12.117-1
        arguments: [quiet]
        addons:
          - {name: no-aspm, arguments: [pcie_aspm=off]}
        modules:
          - drop: kernel/sound/**
          - keep: snd_pcsp
        initrdModules:
          - keep: virtio_*
          - drop: virtio_balloon
        firmware: auto
        firmwareFiles:
          - drop: intel-ucode/*
          - keep: intel-ucode/06-8f-*

  - name: remove
    type: object
    list: true
    short: true
    doc: Rules that remove packages' files from the image. A plain pattern is a `drop` rule. The last matching rule wins.
    keys: *rule
    example: |
      remove:
        - /usr/share/doc/**
        - keep: /usr/share/doc/*/copyright
        - drop: /usr/share/man

  - name: moves
    type: object
    list: true
    doc: >-
      Move files that a package installs. Use it for static data under `/var`, which is host state and not part of the
      image.
    keys:
      - {name: from, type: string, required: true, doc: An absolute path that a package creates.}
      - {name: to, type: path, required: true, doc: The new path. It must not exist yet.}
    example: |
      moves:
        - {from: /var/lib/dashboard/static, to: /usr/share/dashboard/static}

  - name: edits
    type: object
    list: true
    doc: Replace text in packages' files.
    keys:
      - {name: path, type: path, required: true, doc: The file to edit.}
      - {name: old, type: string, required: true, doc: The text to replace. The build fails unless it occurs exactly once.}
      - {name: new, type: string, required: true, doc: The replacement.}
      - {name: optional, type: boolean, doc: "Set to `true` to skip the edit if the file does not have the text, as in another suite."}
    example: |
      edits:
        - {path: /etc/pam.d/sshd, old: "pam_motd.so", new: "pam_motd.so noupdate", optional: true}

  - name: files
    type: object
    list: true
    doc: |-
      Files, links and directories to add or replace. An entry has exactly one of `content`, `template`, `source`,
      `link` and `directory`. A directory that already exists in the image keeps its mode and owner unless the entry
      sets them; this also applies to the directories in a `source`. The build warns about an entry for a file that it
      generates itself, such as `/etc/machine-id`.

      Files activate dpkg's triggers as those of a package do. The build also updates the trusted CAs, the cache of
      shared libraries, the hardware database and the locales if a file is among their sources.

      A host renders each template at boot, and again when its configuration changes the values. Use a path unit
      (`PathChanged=`) to restart a service that reads the file only once. If the host has no value for a variable, it
      omits the file. Templates have no conditions or loops, and only these variables:

      | Variable | Value |
      |---|---|
      | `{{address}}` | The host's first configured address, without the prefix length |
      | `{{hostname}}` | The host's name |
      | `{{id}}` | The host's ID in the site, which stays the same when its name or address changes |
      | `{{site}}` | The site's name |
      | `{{controller}}` | The address of the site's first controller |
      | `{{nameserver}}`, `{{nameservers}}` | The first name server; all of them, separated by commas |
      | `{{timeserver}}`, `{{timeservers}}` | The first time server; all of them, separated by commas |
    keys:
      - name: path
        type: path
        required: true
        doc: The path in the image. With a `source` directory it may be `/`, to overlay the entire image.
      - {name: content, type: string, doc: The content of the file.}
      - {name: template, type: string, doc: Content with variables. The path must be under `/etc`.}
      - name: source
        type: string
        doc: A local file or directory to copy. Limits are 64 MiB per file, and 256 MiB and 20,000 files per recipe.
      - {name: link, type: string, doc: The target of a symbolic link.}
      - {name: directory, type: boolean, doc: Set to `true` to create a directory.}
      - name: mode
        type: mode
        derived: "`0644`, or `0755` for a directory or an executable source"
        doc: Permissions. A link has none.
      - &owner
        name: owner
        type: string
        pattern: owner
        default: root
        doc: "`USER` or `USER:GROUP`, by name or number. The group defaults to the user's name."
    example: |
      files:
        - {path: /etc/motd, content: "hello\n", mode: 0644, owner: "root:root"}
        - {path: /usr/share/roost, source: files/roost}
        - {path: /etc/localtime, link: ../usr/share/zoneinfo/UTC}
        - {path: /srv/data, directory: true, mode: 0750}
        - {path: /etc/hello.conf, template: "{{hostname}} of {{site}}\n"}

  - name: units
    type: object
    doc: systemd units. Use full unit names, such as `ssh.service`.
    keys:
      - {name: enable, type: string, pattern: unit, list: true, doc: "Units to enable. Each needs an `[Install]` section."}
      - {name: disable, type: string, pattern: unit, list: true, doc: Units to disable.}
      - {name: mask, type: string, pattern: unit, list: true, doc: Units to mask.}
      - name: define
        type: map
        doc: Unit files and drop-ins to write under `/usr/lib/systemd/system`, as file name and content.
    example: |
      units:
        enable: [ssh.service]
        disable: [apt-daily.timer]
        mask: [getty@tty2.service]
        define:
          hello.service: |
            [Service]
            ExecStart=/usr/bin/true
          ssh.service.d/50-edge.conf: |
            [Unit]
            After=hello.service

  - name: groups
    type: object
    list: true
    doc: Groups to create.
    keys:
      - {name: name, type: string, pattern: account, required: true, doc: The group name.}
      - {name: gid, type: integer, min: 1, max: 60000, required: true, doc: The group ID.}
    example: |
      groups:
        - {name: ops, gid: 2000}

  - name: users
    type: object
    list: true
    doc: >-
      Users to create, without a password. A user that a package creates needs no entry: the first build records its ID
      in the lock.
    keys:
      - {name: name, type: string, pattern: account, required: true, doc: The user name.}
      - name: uid
        type: integer
        min: 1
        max: 60000
        derived: from the ID table
        doc: >-
          The user ID. Omit it only for a user in the table that all images share (`roost recipe show roost:ids.yaml`);
          the home directory and shell then come from that table too.
      - {name: group, type: string, pattern: account, derived: the user name, doc: The primary group.}
      - {name: groups, type: string, pattern: account, list: true, doc: Supplementary groups.}
      - {name: home, type: string, default: /nonexistent, doc: The home directory.}
      - {name: shell, type: string, default: /usr/sbin/nologin, doc: The login shell.}
      - {name: comment, type: string, doc: The comment field of `/etc/passwd`.}
    example: |
      users:
        - {name: ops, uid: 2000, group: ops, groups: [adm], home: /home/ops, shell: /bin/bash, comment: Operations}
        - {name: etcd}

  - name: sysctl
    type: map
    doc: Kernel parameters to set at boot, as name and value.
    example: |
      sysctl:
        net.ipv4.ip_forward: 1

  - name: programs
    type: object
    list: true
    doc: >-
      Go programs to compile into the image, without cgo. An entry has exactly one of `package`, `commands` and `main`.
      A program with `modules` or `main` is locked: the lock pins its toolchain and every module that it needs. Any
      other program is compiled from `directory`, or from Roost's own sources.
    keys:
      - {name: name, type: string, pattern: name, required: true, doc: The name of the program in the recipe.}
      - name: package
        type: string
        doc: The main package. It is an import path with `modules`, and otherwise a relative path such as `./cmd/agent`.
      - name: directory
        type: string
        derived: Roost's own module
        doc: A local Go module. Its `go.mod` needs a `toolchain` line.
      - name: modules
        type: object
        list: true
        doc: Published Go modules to build from.
        keys:
          - {name: path, type: string, required: true, doc: The module path.}
          - {name: version, type: string, pattern: goVersion, required: true, doc: The exact version.}
          - name: nested
            type: string
            pattern: goVersion
            doc: The version to use for the modules that this module's `go.mod` replaces with local directories.
      - name: commands
        type: string
        list: true
        doc: >-
          Import paths of several commands in `modules`, linked into one binary. Each gets a symbolic link next to
          `target`. A command must not embed files or import internal packages of its module.
      - {name: main, type: string, doc: Source of a main package. It may import the standard library and `modules`.}
      - name: stamps
        type: map
        doc: String variables for the linker to set (`-X`), as `import/path.name` and value. Needs `modules`.
      - name: target
        type: path
        doc: The path of the binary. Only a locked program that an `oci` image contains may omit it.
      - name: replaces
        type: string
        pattern: package
        list: true
        doc: Packages that the program replaces. They count as `provided`, also if `packages` lists them.
    example: |
      programs:
        - {name: roostd, package: ./appliance/roostd, target: /usr/bin/roostd}
        - {name: agent, directory: ../agent, package: ./cmd/agent, target: /usr/bin/agent}
        - name: tool
          modules:
            - {path: go.example.org/tool, version: v1.2.0}
            - {path: go.example.org/big, version: v1.37.1, nested: v0.37.1}
          commands: [go.example.org/tool/cmd/a, go.example.org/tool/cmd/b]
          stamps: {go.example.org/tool/version.Version: v1.2.0}
          target: /usr/bin/tool
          replaces: [tool]
        - name: hello
          main: |
            package main
            func main() { println("hello") }

  - name: component
    type: object
    short: true
    doc: >-
      Declares that everything in this file belongs to one named component. `roost image inspect` and `roostd` refer to
      it by that name. A plain string is short for `name`. From the versions of `kubernetes`, `ceph`,
      `openstack-controller` and `openstack-compute`, the release derives
      [which versions it can follow](../operate/updates.md#versions-of-components).
    keys:
      - {name: name, type: string, pattern: name, required: true, doc: The component name.}
      - {name: of, type: string, doc: The program or package whose version is the component's version.}
    example: |
      component: {name: greeter, of: tool}

  - name: oci
    type: object
    list: true
    doc: |-
      Container images that are imported into containerd at boot, so that no host has to pull them. An entry has either
      `program` or `from`. An image from a registry needs either `signedBy` or `unsigned: true`.

      In `from`, name the registry that publishes the image, because the signature must be for that name. To fetch a
      copy from elsewhere, use `--image-mirror` or `ROOST_IMAGE_MIRROR`; the mirror needs the signatures too. Signatures
      are cosign's `.sig` tags. cosign 3 creates them with `--new-bundle-format=false --use-signing-config=false`.
    keys:
      - {name: name, type: string, pattern: image, required: true, doc: "The name in containerd: host, path and tag."}
      - {name: program, type: string, doc: The entry of `programs` that is the image's only file and its entry point.}
      - {name: arguments, type: string, list: true, doc: Default arguments of `program`.}
      - {name: user, type: string, pattern: ids, derived: root, doc: "Numeric `UID:GID` that runs `program`."}
      - name: from
        type: string
        pattern: from
        doc: "`docker://HOST/NAME:TAG`, `oci:DIRECTORY:TAG` or `oci-archive:FILE:TAG`. The lock pins the digest."
      - {name: signedBy, type: string, doc: A PEM file with the public key that must have signed the image.}
      - {name: unsigned, type: boolean, default: false, doc: Accept an image from a registry without a signature.}
    example: |
      oci:
        - {name: "roost.local/hello:1.0", program: hello, arguments: [-v], user: "65534:65534"}
        - {name: "docker.io/library/redis:8", from: "docker://registry.example.org/redis:8", signedBy: keys/vendor.pub}
        - {name: "docker.io/library/nginx:1", from: "docker://registry.example.org/nginx:1", unsigned: true}
        - {name: "roost.local/own:1", from: "oci:../own:1"}

  - name: state
    type: object
    list: true
    doc: Persistent directories under `/var`. A host creates missing ones at boot.
    keys:
      - {name: path, type: string, required: true, doc: A directory under `/var`.}
      - {name: mode, type: mode, default: "0755", doc: Permissions.}
      - *owner
      - {name: seed, type: path, doc: A directory in the image that is copied to `path` if `path` does not exist.}
      - name: rollback
        type: string
        values: [keep, restore, drop]
        default: keep
        doc: >-
          The effect of a rollback: keep the data, restore a copy that was taken before the trial boot, or empty the
          directory.
    example: |
      state:
        - {path: /var/lib/hello, mode: 0750, owner: ops, rollback: restore}
        - {path: /var/lib/hello/web, seed: /usr/share/roost}

  - name: ports
    type: object
    list: true
    doc: >-
      The ports that the image listens on. `roost image inspect` lists them, and Kubernetes services of type
      LoadBalancer cannot take a component's ports. The [host firewall](../operate/network.md#firewall) opens them.
    keys:
      - name: port
        type: string
        pattern: ports
        required: true
        doc: A port from 1 to 65535, or a range `FIRST-LAST` of which some ports are used.
      - {name: protocol, type: string, values: [tcp, udp], default: tcp, doc: The transport protocol.}
      - {name: unit, type: string, pattern: unit, doc: The unit that listens.}
      - {name: local, type: boolean, default: false, doc: The unit listens on the loopback interface only.}
      - name: from
        type: string
        values: [any, hosts, pods, subnets, management, storage, provisioning]
        default: any
        doc: The [clients](../operate/network.md#declared-ports) that the host firewall admits.
    example: |
      ports:
        - {port: 8080, protocol: tcp, unit: hello.service, local: true}
        - {port: 6800-7568, unit: "ceph-osd@.service", from: storage}

  - name: services
    type: object
    list: true
    doc: >-
      [Service groups](../workloads/services.md): units that the site starts, monitors and moves together. The site configuration
      sets where they run. Each unit must be a service of the image that is not enabled, and is in no other group.
    keys:
      - {name: name, type: string, pattern: name, required: true, doc: The name in the site configuration.}
      - name: units
        type: object
        list: true
        short: true
        required: true
        doc: The units of an instance, in start order.
        keys:
          - {name: unit, type: string, pattern: unit, required: true, doc: The name of the service.}
          - name: impact
            type: string
            values: [critical, major, minor]
            default: critical
            doc: A critical unit that keeps failing moves its instance. Others raise an alarm of this severity.
      - {name: standbyUnits, type: string, list: true, pattern: unit, doc: The units that run on standby hosts.}
      - name: checks
        type: object
        list: true
        doc: Periodic health checks, each with one of `exec`, `tcp` and `http`.
        keys:
          - {name: unit, type: string, pattern: unit, required: true, doc: The unit that fails with the check.}
          - {name: exec, type: string, list: true, doc: A command with an absolute path that must exit with status 0.}
          - {name: user, type: string, pattern: account, derived: a dynamic user, doc: The user of `exec`.}
          - {name: tcp, type: integer, min: 1, max: 65535, doc: A port of `localhost` that must accept a connection.}
          - {name: http, type: string, doc: A URL of `localhost` that must respond with a status below 400.}
          - {name: every, type: duration, default: 5s, doc: Time between two runs.}
          - {name: timeout, type: duration, default: 5s, doc: Time limit of one run.}
          - {name: failures, type: integer, min: 1, max: 100, default: 3, doc: Failed runs in a row that fail the unit.}
      - name: data
        type: object
        doc: The directory for an instance's volume. Volumes also need Ceph and `roost:parts/volumes.yaml`.
        keys:
          - {name: path, type: string, required: true, doc: A directory in `/var`.}
          - {name: owner, type: string, pattern: owner, default: root, doc: "`USER` or `USER:GROUP`."}
      - name: timeouts
        type: object
        doc: Time limits of each unit. They replace those in the unit's file.
        keys:
          - {name: start, type: duration, default: 2m, doc: Time after which a start has failed.}
          - {name: stop, type: duration, default: 45s, doc: Time after which the unit's processes are killed.}
      - name: restarts
        type: object
        doc: How often a failed unit is restarted on the same host.
        keys:
          - {name: most, type: integer, min: 0, max: 100, default: 2, doc: The number of restarts.}
          - {name: within, type: duration, default: 10m, doc: The period in which they count.}
    example: |
      services:
        - name: broker
          units: [broker.service, {unit: exporter.service, impact: minor}]
          standbyUnits: [prefetch.service]
          checks:
            - {unit: broker.service, exec: [/usr/bin/broker, ping], user: broker, every: 2s, timeout: 2s, failures: 5}
            - {unit: broker.service, tcp: 1883}
            - {unit: exporter.service, http: "http://localhost:9234/metrics"}
          data: {path: /var/lib/broker, owner: broker}
          timeouts: {start: 2m, stop: 45s}
          restarts: {most: 2, within: 10m}

  - name: gates
    type: object
    list: true
    doc: |-
      Health gates that a trial boot must pass before the update is committed. A gate that already failed before the
      update does not have to pass, except a gate of kind `unit` or `program` that the running release does not have,
      or when a host changes its recipe.

      | Kind | Passes if |
      |---|---|
      | `unit` | the unit is active |
      | `units` | no unit has failed |
      | `controller` | the site is reachable |
      | `component` | the component with the gate's name is ready, or the host does not run it |
      | `program` | the command exits with status 0; it runs as an unprivileged transient unit |
    keys:
      - {name: name, type: string, pattern: name, required: true, doc: The name that a failure is reported under.}
      - {name: kind, type: string, values: [unit, units, controller, component, program], required: true, doc: The check.}
      - {name: unit, type: string, pattern: unit, doc: The unit to check. Required for kind `unit`.}
      - name: exec
        type: string
        list: true
        doc: The command, as an absolute path and its arguments. Required for kind `program`.
    example: |
      gates:
        - {name: ssh, kind: unit, unit: ssh.service}
        - {name: hello, kind: program, exec: [/usr/bin/test, -d, /var/lib/hello]}

  - name: slot
    type: object
    doc: Partition sizes. A disk has two slots, each with a root and a verity partition, and one state partition.
    keys:
      - {name: root, type: size, min: 64MiB, max: 1TiB, default: 8GiB, doc: Size of a root partition.}
      - name: verity
        type: size
        min: 1MiB
        max: 16GiB
        default: 96MiB
        doc: Size of a dm-verity partition. It must fit the hash tree of `root`.
      - name: state
        type: size
        min: 128MiB
        max: 1024TiB
        default: 1GiB
        doc: Minimum size of the state partition, which takes the rest of the disk.
    example: |
      slot: {root: 8GiB, verity: 96MiB, state: 4GiB}

  - name: needs
    type: object
    doc: Hardware requirements other than disk space.
    keys:
      - {name: memory, type: size, min: 256MiB, max: 16TiB, default: 2GiB, doc: Memory that a network boot needs.}
    example: |
      needs: {memory: 2GiB}

  - name: update
    type: object
    doc: Settings for updates to a release of this recipe.
    keys:
      - {name: tries, type: integer, min: 1, max: 9, default: 2, doc: Boot attempts before the host rolls back.}
      - name: gateSeconds
        type: integer
        min: 10
        max: 86400
        default: 300
        doc: Seconds after boot by which all health gates must have passed.
      - name: rollbackFloor
        type: string
        doc: Once this release is committed, a host refuses versions older than this. It may not exceed `version`.
    example: |
      update: {tries: 2, gateSeconds: 300, rollbackFloor: 13.6.0}

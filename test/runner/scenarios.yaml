# The scenarios, by feature. A test belongs to one by scenario.Require or e2e.New.
#
#   tier      the target of the Makefile that runs it. make soak NAME=... runs any.
#               run      has no limit: it ends when there is no progress
#               test     packages first, then the others side by side
#               gate     each candidate for a release must pass it, and also those of run and test
#               qualify  a release needs it; its record counts until the inputs of its group change
#               soak     runs on request
#   group     for the tier qualify: its inputs, in groups.yaml
#   lane      waits or computes: the gate may run it beside another, but never two that compute. Only for containers,
#             and only if no check depends on how long something takes. Compare cpu and duration in its record.
#   disk      GiB of free space that it needs, if that is more than 4
#   where     process, containers, VM or upstream; see test/status.md, which make docs generates
#   limit     on two idle CPUs without KVM; at most 90m. On a busy computer the time counts less.
#   needs     Debian packages to install, beyond those of make host
#   programs  sets of programs.yaml to unpack
#   follows   documents whose commands or files it uses. Its record counts only while they are the same.
#   after     a scenario that must pass first, in the same run; its time does not count
#   tests     each must pass, and may be TEST/SUBTEST; without any, all tests of the packages run
#   shows     what it checks. Change it when you add checks: a record counts only for the text that it ran with.
#   parts     separate runs, named SCENARIO/PART, each with its own limit and record. A part has the fields of a
#             scenario; it inherits the scenario's values, and adds to its lists.
#   continues a part starts from the state that the previous one has saved; without that state, that one runs again

- feature: All packages, and a basic site
  scenarios:
  - {name: packages, tier: test, where: process, limit: 40m,
     needs: &tools [chromium-headless-shell, fonts-dejavu-core, libnss3-tools, openssh-client, perl, python3, tcpdump],
     programs: [8021x, bmc, monitoring, nut, postgresql, proxies, registry, samba, smartmontools, softhsm, sshd],
     packages: [./test/site, ./test/quorum, ./...], # the slowest first
     shows: "the tests of all packages, among them those of Redfish and IPMI, notifications and SNMP, certificates,
             backups, the audit log and SBOMs; the power-cut model"}
  - {name: alarms, tier: test, where: process, limit: 10m, needs: *tools, after: packages,
     packages: [./test], tests: [TestAlarmsAreRaised],
     shows: "those tests have seen each kind of alarm raised"}
  - {name: site, tier: test, where: containers, limit: 40m,
     needs: &browser [chromium-headless-shell, fonts-dejavu-core, libnss3-tools],
     packages: [./test/e2e/site], tests: [TestSite],
     shows: "containers: console, update, rollback, health gate, failover, restore"}
  - {name: race, tier: gate, where: process, limit: 60m,
     needs: [gcc, libc6-dev], race: true, programs: [monitoring, smartmontools],
     packages: [./appliance/store, ./appliance/control, ./appliance/manager/service/quorum, ./test/quorum,
                ./appliance/manager/fault/..., ./pxe/...],
     shows: "store, control, quorum, fault and pxe with the race detector"}
  - {name: kubernetes-build, tier: soak, where: process, limit: 60m,
     packages: [./test/e2e/kubernetes], tests: [TestBuild],
     shows: "the recipe kubernetes builds; the first run compiles Kubernetes"}

- feature: Network boot and installation
  scenarios:
  - {name: demo, tier: run, where: VM,
     packages: [./test/e2e/boot], tests: [TestDemo],
     shows: "the main job: network boot with Secure Boot, discovery, encrypted installation, update, rollback"}
  - {name: netboot, tier: test, where: VM, limit: 30m,
     packages: [./test/e2e/boot], tests: [TestNetworkBoot],
     shows: "a VM boots from the network with Secure Boot, is installed as a worker, and boots from its encrypted
             disk"}
  - name: vm-site
    tier: gate
    where: VM
    limit: 75m
    packages: [./test/e2e/boot]
    parts:
    - {name: controller, tests: [TestVirtualSite],
       shows: "the only controller in a VM: seed, update, rollback after a failed gate and a panic"}
    - {name: worker, tier: qualify, group: firmware, tests: [TestVirtualWorker],
       shows: "a worker in a VM: a full ESP, update, refused releases, rollback after a panic without a log"}
  - name: firmware
    tier: soak
    where: VM
    parts:
    - {name: loaders, limit: 45m,
       packages: [./pxe, ./appliance/lab, ./test/powercut],
       tests: [TestFirmware, TestIPXE, TestUNDI, TestIPXEOnUEFI, TestFirmwareBoots, TestModelIsTheLoader,
               TestCutLoader, TestLoaderUpdateOnFirmware, TestFirmwareIPv6],
       shows: "real firmware, iPXE and systemd-boot against the boot server and the model of the loader; they boot torn
               states of a loader update, and survive an empty and a crashing loader"}
    - {name: rescue, limit: 60m, packages: [./test/e2e/boot], tests: [TestBootLoader],
       shows: "a VM gets a new boot loader during its update, then boots its rescue partition and repairs the other"}
    - {name: shim, limit: 30m, packages: [./test/e2e/boot], tests: [TestShim],
       shows: "with only Microsoft's keys, shim refuses Roost until MokManager enrolls its certificate; then disk,
               add-ons, ISO image, PXE and HTTP boot work"}
    - {name: media, limit: 30m,
       packages: [./test/e2e/boot], tests: [TestMedia],
       shows: "VMs boot the disk image from SATA, USB and a card, and the ISO image from a stick, a late USB CD and
               a SATA CD; the screen names a bad or removed medium, too little memory, and BIOS mode"}
    - {name: db-key, limit: 30m,
       packages: [./test/e2e/boot], tests: [TestFirmwareKeyRotation],
       shows: "OVMF accepts the key updates of a rotation and no others, keeps Microsoft's certificates, and then
               boots the new signer and refuses the old one"}
    - {name: release-key, where: containers, limit: 30m,
       packages: [./test/e2e/site], tests: [TestKeyRotation],
       shows: "a site rotates its keys and refuses the old release key; a host that has missed that catches up"}
    - {name: install, limit: 90m,
       packages: [./test/e2e/boot], tests: [TestInstall],
       follows: [docs/start/first-site.md],
       shows: "the manual's commands install a VM from the published files and a stick, with a wrong clock and a power
               cut; the stick is left in"}
    - {name: further-host, limit: 45m,
       packages: [./test/e2e/boot], tests: [TestInstallFurtherHost],
       follows: [docs/start/first-site.md],
       shows: "a VM boots the site's medium from a late USB CD, and joins with the site's newer release"}
    - {name: tpm, tier: qualify, group: firmware, limit: 75m,
       packages: [./test/e2e/boot], tests: [TestEncryption],
       shows: "an encrypted VM boots with add-ons, a TPM in lockout and a planned dbx change; it is recovered after a
               cleared TPM, without Secure Boot, and in another machine; a substituted state cannot unseal; a reset"}
    - {name: tpm-fallback, tier: qualify, group: firmware, limit: 45m,
       packages: [./test/e2e/boot], tests: [TestEncryptedFallback],
       shows: "an encrypted VM rolls back from a signed release whose kernel cannot start, and needs no key; with a
               cleared TPM it restarts, and then waits for its key"}
    - {name: tpm-rotation, tier: qualify, group: firmware, limit: 75m,
       packages: [./test/e2e/boot], tests: [TestEncryptedRotation],
       shows: "an encrypted VM needs no recovery key while its release, db and policy keys and its loader are replaced"}
    - {name: conversion, tier: qualify, group: firmware, limit: 60m,
       packages: [./test/e2e/boot], tests: [TestConversion],
       shows: "a VM is encrypted in place through a reset; 20 replayed power cuts lose no file; the boot time; a new
               recovery key; a larger disk"}
    - {name: fleet, limit: 60m,
       packages: [./test/e2e/boot], tests: [TestManyMachines],
       shows: "up to eight VMs are discovered at once, and one with BIOS"}

- feature: Updates and rollback
  scenarios:
  - name: power-cuts
    tier: soak
    where: VM
    packages: [./test/e2e/boot]
    parts:
    - {name: record, limit: 60m, tests: [TestRecordUpdate],
       shows: "the disk writes of a VM are recorded during an update, a rollback and another update"}
    - {name: boot, limit: 90m, continues: true, tests: [TestPowerCuts],
       shows: "power cuts during the recorded update; 40 of the disks are booted"}
  - {name: power-cut-model, tier: soak, where: process, limit: 75m, packages: [./updater, ./test/powercut],
     tests: [TestUpdatePowerCut, TestLoaderPowerCut, TestPowerCutAnywhere, TestRotationResumes, TestRotationPowerCut],
     shows: "200 torn states of the disk for each flush of an update; over 10,000 each of loader updates with a repair,
             and of rotations of db with rollbacks; a power cut at every pair of durable operations of the updater; a
             rotation resumes after any cut"}
  - {name: delta, tier: gate, lane: waits, where: containers, limit: 20m,
     packages: [./test/e2e/site], tests: [TestDelta],
     shows: "containers: a push and an update by delta; staging; a canary and its soak"}
  - {name: mixed-releases, tier: gate, lane: waits, where: containers, limit: 40m,
     packages: [./test/e2e/site], tests: [TestMixedReleases],
     shows: "three controllers of the previous release plan and stage an update, are updated one by one, and roll back;
             they then refuse operators with single VMs or an end date"}
  - name: upgrade
    tier: soak
    parts:
    - {name: kubernetes, where: containers, limit: 60m, after: kubernetes-build,
       packages: [./test/e2e/kubernetes], tests: [TestUpgrade],
       shows: "a cluster of the previous release is updated, and gets two more controllers"}
    - {name: defaults, tier: gate, lane: computes, where: containers, limit: 90m, after: kubernetes-build,
       packages: [./test/e2e/openstack], tests: [TestOldDefaults],
       shows: "a site of 0.3 with a pod, a VM and ingresses is updated through 0.4, migrates its defaults, ends with a
               firewall, and rolls back to 0.4, which keeps newer objects"}
    - {name: bond, tier: gate, where: VM, limit: 75m, programs: [openvswitch],
       packages: [./test/e2e/site], tests: [TestOldBond],
       shows: "a VM of 0.3 cannot skip 0.4; its bond stays the same through the migration and a rollback"}

- feature: Kernels and platforms
  scenarios:
  - {name: addons, tier: soak, where: VM, limit: 30m,
     packages: [./test/e2e/boot], tests: [TestAddons],
     shows: "kernel add-ons: a VM with Secure Boot loads signed ones only, and survives a fatal one; a site
             selects them; an isolated CPU loses the tick, RCU's threads and managed interrupts, and site verify
             measures on it"}
  - {name: realtime, tier: soak, where: VM, limit: 90m, after: kubernetes-build,
     packages: [./test/e2e/kubernetes], tests: [TestRealtime],
     shows: "a VM with the real-time kernel divides its CPUs and memory; a pod has an isolated core and huge pages
             of its own, and site verify measures beside it; a pod that fills the memory spares the platform; NFS and
             local volumes, and a restart without the NFS server"}
  - name: platforms
    tier: soak
    where: VM
    packages: [./test/e2e/site]
    parts:
    - {name: variants, limit: 75m,
       tests: [TestVariants],
       shows: "a VM changes its recipe, then takes the backports kernel and Debian 14, and rolls back each time"}
    - {name: arm64, limit: 60m, needs: [qemu-system-arm, qemu-efi-aarch64],
       tests: [TestArm64],
       shows: "an emulated Arm machine is discovered, installed and updated in a site on amd64"}

- feature: Hosts and BMCs
  scenarios:
  - {name: hosts, tier: gate, lane: waits, where: containers, limit: 50m, programs: [servers, 8021x],
     packages: [./test/e2e/site], tests: [TestHosts],
     shows: "proxy, CAs, time zone, sysctl, PTP, syslog and 802.1X; power cut, ordered restart, lost store, crashing
             daemon; names below .local; rollback of a wrong address and MTU, and a change after it; disk usage, ping,
             packet capture, and the root shell with its recording and alarm"}
  - {name: bmc, tier: gate, lane: waits, where: containers, limit: 20m,
     packages: [./test/e2e/site], tests: [TestBMC],
     shows: "containers with Redfish BMCs: identity, a tunnel, sensors, power, reinstallation, fencing of one of two
             hosts"}

- feature: Controllers, failover and recovery
  scenarios:
  - {name: controllers, tier: gate, lane: waits, where: containers, limit: 40m,
     packages: [./test/e2e/site], tests: [TestControllers],
     shows: "three controllers: outages with a UPS, quorum loss, handover, update, replacement; site verify and its drills"}
  - {name: witness, tier: gate, lane: waits, where: containers, limit: 40m, needs: *browser,
     packages: [./test/e2e/site], tests: [TestWitness],
     shows: "two controllers and a witness, also in a storm of alarms; an open page during a failover, and the pages
             of a standby"}
  - {name: recovery, tier: gate, lane: waits, where: containers, limit: 40m,
     packages: [./test/e2e/site], tests: [TestRecovery],
     shows: "recovery from one controller, by SSH, with the root key, and through the hub alone, and from a backup on
             blank machines"}
  - {name: vm-controllers, tier: soak, where: VM, limit: 90m,
     packages: [./test/e2e/boot], tests: [TestVirtualControllers],
     shows: "two VMs join as controllers, take over after a power cut, and are updated as a learner and as a
             voter"}
  - name: endurance
    tier: soak
    where: containers
    parts:
    - {name: edge, limit: 75m,
       packages: [./test/e2e/site], tests: [TestEndurance],
       shows: "an idle site has no restart, failover or alarm, and an hourly backup; with four busy processes for
               each CPU, no host loses its lease"}
    - {name: kubernetes, limit: 60m, after: kubernetes-build,
       packages: [./test/e2e/kubernetes], tests: [TestBusy],
       shows: "three controllers with a busy Kubernetes and 200 simulated hosts"}
    - {name: years, tier: gate, lane: waits, limit: 90m, after: kubernetes-build,
       packages: [./test/e2e/kubernetes], tests: [TestYears],
       shows: "a host with pods and a volume takes 12 updates; its certificates expire while it runs, and while it is
               off; disk use, store, memory and open files level off"}
  - {name: nemesis, tier: soak, where: process, limit: 90m,
     packages: [./test/quorum], tests: [TestLargeWrites, TestNemesis, TestNemesisWithWitness],
     shows: "after 5,000 writes of 1 MB by Kubernetes, three killed controllers return within their memory limits;
             three controllers, and two with a witness, each lose no acknowledged write under 25 minutes of faults"}

- feature: Networks
  scenarios:
  - {name: subnets, tier: soak, where: containers, limit: 30m,
     packages: [./test/e2e/site], tests: [TestSubnets],
     shows: "a running site adopts subnets; a mistake stops at one host; a new host with a wrong network is repaired;
             an address in use is refused; a bridge's MAC address, an offload and netplan's STP"}
  - {name: rack, tier: qualify, group: firmware, where: VM, limit: 60m, programs: [openvswitch],
     packages: [./test/e2e/site], tests: [TestRack],
     shows: "VMs with two bonds and four VLANs behind Open vSwitch: installation, pulled cables, a wrong VLAN"}
  - name: addresses
    tier: soak
    where: containers
    parts:
    - {name: edge, limit: 30m,
       packages: [./test/e2e/site], tests: [TestAddresses],
       shows: "one controller, then three and a worker move to another subnet and back; a controller changes its
               address"}
    - {name: ceph, limit: 30m, needs: [s3cmd],
       packages: [./test/e2e/cluster], tests: [TestMoveAlone],
       shows: "the only monitor of Ceph moves to another subnet"}
    - {name: cluster, limit: 90m, needs: [s3cmd], after: kubernetes-build,
       packages: [./test/e2e/cluster], tests: [TestMove],
       shows: "Kubernetes and Ceph on three hosts are updated without a failed request, and move to other subnets,
               while clients write"}
  - {name: two-networks, tier: gate, lane: waits, where: containers, limit: 40m,
     packages: [./test/e2e/site], tests: [TestTwoNetworks],
     shows: "NICs and a switch of one network fail: no host goes offline or is fenced; under seeded faults of
             both, a service never has two owners"}
  - {name: ipv6, tier: soak, where: VM, limit: 30m,
     packages: [./test/e2e/boot], tests: [TestIPv6],
     shows: "a network without IPv4: three controllers, a failover, and a VM that boots and joins"}

- feature: Alarms and the web console
  scenarios:
  - {name: faults, tier: soak, where: containers, limit: 40m,
     packages: [./test/e2e/site], tests: [TestFaults],
     shows: "faults in containers raise their alarms, which end with them"}
  - {name: kernel-faults, tier: qualify, group: firmware, where: VM, limit: 75m,
     packages: [./test/e2e/site], tests: [TestKernelFaults],
     shows: "a VM: the watchdog resets it when its guard hangs; alarms for disks, memory, links, a panic and a
             damaged slot"}
  - {name: alarm-model, tier: soak, where: process, limit: 45m,
     packages: [./appliance/manager/fault], tests: [TestModel],
     shows: "2000 rounds of the model of alarms"}
  - {name: console, tier: soak, where: containers, limit: 40m, needs: *browser,
     packages: [./test/e2e/site], tests: [TestConsole],
     shows: "a site is run from a browser, by keys alone"}
  - {name: pages, tier: soak, where: process, limit: 40m, needs: *browser,
     packages: [./appliance/console, ./appliance/hub], tests: [TestPages, TestBrowser],
     shows: "accessibility and layout of every page of the console, for five sites; and of the hub, with 300 simulated
             sites in a campaign, and with none"}

- feature: Service groups and fencing
  scenarios:
  - {name: services, tier: gate, lane: waits, where: containers, limit: 30m,
     packages: [./test/e2e/site], tests: [TestServices],
     shows: "service groups move on request, for a lock or a restart, and when a check or a host fails"}
  - {name: services-postgres, tier: soak, where: containers, limit: 60m,
     packages: [./test/e2e/cluster], tests: [TestPostgres],
     shows: "PostgreSQL on a volume loses no row in two shutdowns of the site, a move, a power cut, a cut cable,
             a hang, a stalled system disk and a lost storage link"}
  - {name: fencing, tier: gate, where: containers, limit: 60m,
     packages: [./test/e2e/site], tests: [TestFencing],
     shows: "an exclusive service moves after each proof, and never runs twice; a switch failure restarts nothing;
             a failed system disk, a stopped daemon, and slow boots after a power cut"}

- feature: Kubernetes and its volumes
  scenarios:
  - name: kubernetes
    tier: soak
    where: containers
    after: kubernetes-build
    packages: [./test/e2e/kubernetes]
    parts:
    - {name: single, limit: 30m,
       tests: [TestKubernetes],
       shows: "a container: service, network policy, metrics, local volumes, power cut; the host's ports, a disabled
               add-on, a webhook that is down; a NodePort, an exhausted address pool; the site's registry;
               local volumes are backed up in use, and restored; the pod that fills the disk is named"}
    - {name: applications, limit: 40m,
       tests: [TestApplications],
       shows: "a container: Helm installs, upgrades and adopts an application; bad values, hooks, probes, images and
               rights are rolled back; so is an upgrade whose control plane crashes; no claim is deleted"}
    - {name: claims, limit: 50m, needs: [ceph-fuse, curl, s3cmd],
       tests: [TestClaims],
       shows: "a container: claims in Ceph, a shared volume and its backup, ordered restarts, a refused version jump,
               state that a rollback restores"}
    - {name: backups, limit: 70m, needs: [guestfish], programs: [guest-kernel],
       tests: [TestBackups],
       shows: "PostgreSQL commits in a pod and a service group during backups to Ceph's S3, also every five minutes;
               restores beside and in place; single files; a killed freeze; an application returns to its snapshots;
               the site's own key deletes and overwrites the locked backups, and the destroyed site returns as of an
               earlier time with every record and the application"}
    - {name: replace, limit: 50m, needs: [dnsmasq-base],
       tests: [TestReplace],
       shows: "a container behind NAT is replaced through the hub by a spare with other disks; the interrupted command
               restores the volumes of a pod and a service group; the old host returns and stops; that is undone"}
  - name: conformance
    tier: qualify
    group: upstream
    where: upstream
    packages: [./test/e2e/conformance]
    parts:
    - {name: build, tier: soak, limit: 90m, tests: [TestBuild],
       shows: "Kubernetes, its end-to-end suite and the stand-in images build"}
    - {name: control, limit: 60m, after: conformance/build, tests: [TestControl],
       shows: "two containers: the conformance tests of the API, controllers, kubectl and the network"}
    - {name: pods, limit: 60m, after: conformance/build, tests: [TestPods],
       shows: "two containers: the conformance tests of nodes and storage"}
    - {name: serial, limit: 60m, after: conformance/build, tests: [TestSerial],
       shows: "two containers: the serial conformance tests"}
    - {name: vm, limit: 60m, after: conformance/build, tests: [TestVM],
       shows: "a node in a VM: the conformance tests that need cgroup limits or sysctls; user namespaces and strict
               supplemental groups"}
    - {name: network-policy, limit: 90m, after: conformance/build, tests: [TestNetworkPolicy],
       shows: "two containers: the tests of NetworkPolicy, except those of SCTP"}
    - {name: ceph, limit: 60m, after: conformance/build, tests: [TestCephVolumes],
       shows: "two containers: csi-sanity against Ceph, and the external storage tests of the class ceph, with
               ext4, XFS, raw volumes, snapshots and clones"}
    - {name: ceph-files, limit: 60m, after: conformance/build, tests: [TestCephFiles],
       shows: "two containers: the external storage tests of the class ceph-files, with snapshots and clones"}
    - {name: local, limit: 60m, after: conformance/build, tests: [TestLocalVolumes],
       shows: "two containers: the external storage tests of the class roost-local"}
    - {name: kernel, limit: 90m, after: conformance/build, tests: [TestKernelFeatures],
       shows: "a node in a VM: the tests of NetworkPolicy with SCTP, and the external storage tests that grow a
               mounted file system"}
    - {name: csi-sanity, limit: 20m, packages: [./appliance/component/volume], tests: [TestSanity],
       shows: "csi-sanity against the driver of local volumes, and against that of Ceph with a fake cluster"}

- feature: Ceph
  scenarios:
  - name: ceph
    tier: soak
    where: containers
    needs: [ceph-fuse, curl, s3cmd]
    packages: [./test/e2e/ceph]
    parts:
    - {name: single, limit: 40m,
       tests: [TestCeph],
       shows: "a container: block devices, file system, S3, backups of both, power cut, disk changes, site verify"}
    - {name: upgrade, limit: 60m,
       tests: [TestUpgrade],
       shows: "a container with data goes from Ceph 18 to 20: a failed gate, an undo, a power cut, no rollback
               afterwards"}
  - {name: ceph-cluster, tier: test, where: containers, limit: 30m, needs: [s3cmd],
     packages: [./test/e2e/cluster], tests: [TestCeph],
     shows: "three hosts make Ceph redundant, and the first loses its power under writes"}
  - name: ceph-repair
    where: containers
    limit: 90m
    packages: [./test/e2e/cluster]
    needs: [s3cmd]
    parts:
    - {name: replace, tier: gate, lane: computes,
       tests: [TestReplace],
       shows: "a disk and every host are replaced, and the secrets of Ceph are rotated, while clients write and with a
               power cut in each operation; each old credential is refused"}
    - {name: faults, tier: soak,
       tests: [TestFaults],
       shows: "lost monitors, a full disk, a foreign disk, hosts that vanish and return"}
    - {name: restore, tier: gate, lane: computes, limit: 60m,
       tests: [TestRestore],
       shows: "three hosts are backed up under writes; a drill on one spare only reads the target; blank hosts get
               every record back; another site restores an item, and protects its nearly full Ceph"}
    - {name: two-servers, tier: gate, lane: computes, limit: 45m,
       tests: [TestTwoServers],
       shows: "two servers with one disk each and a witness of its own recipe, 100 and 500 ms away with 1 % loss: each
               is lost in turn under writes; no client notices outages of the uplink; the witness is updated; a laggy
               placement group recovers, also when the other server is back; a stale server does not serve alone"}

- feature: Kubernetes and Ceph on three hosts
  scenarios:
  - {name: cluster, tier: gate, lane: computes, where: containers, limit: 90m, needs: [s3cmd], after: kubernetes-build,
     packages: [./test/e2e/cluster], tests: [TestCluster],
     shows: "a shutdown, power cuts of one host and of all, and pulled cables under writes to volumes, S3 and
             Kubernetes; a volume moves after a fence, by Ceph's lock and after host forget; a load balancer's pool
             address fails over; an image crosses the uplink once"}
  - {name: cluster-grow, tier: gate, lane: computes, where: containers, limit: 60m, needs: [s3cmd],
     after: kubernetes-build, packages: [./test/e2e/cluster], tests: [TestGrow],
     shows: "one host of the previous release grows to three, and is forgotten"}
  - {name: cluster-vm, tier: gate, where: VM, limit: 60m, needs: [s3cmd], after: kubernetes-build,
     packages: [./test/e2e/cluster], tests: [TestVirtualHost],
     shows: "a VM beside three containers: the kernel's Ceph clients, snapshots and backups of a mounted volume, a
             failover during a backup, unflushed writes, a wrong clock"}

- feature: OpenStack on one host
  scenarios:
  - name: openstack
    tier: soak
    where: containers
    packages: [./test/e2e/openstack]
    parts:
    - {name: controller, limit: 50m, needs: [chromium, libnss3-tools], tests: [TestOpenStack],
       shows: "a container: the control plane and its dashboard"}
    - {name: ceph, limit: 30m, tests: [TestStorage],
       shows: "a container with the recipe openstack-ceph stores images and volumes in Ceph; roost vm image converts
               qcow2, VMDK and VHDX, accepts a hybrid ISO, and refuses unsafe images"}
    - {name: vms, limit: 60m,
       needs: [chromium, libnss3-tools, dosfstools, e2fsprogs, gdisk, mmdebstrap, mtools, nftables, openssh-client],
       tests: [TestVMs],
       shows: "a container: the verbs and pages of VMs; Chromium types at a screen, adds a disk and takes a snapshot;
               an ISO installs; a killed QEMU restarts; a VM is restored from its backup; an OVA and a raw disk are
               imported; a removed operator; one command starts Debian with SSH on the LAN; it is frozen for a backup;
               its TPM unseals a secret after a stop and a restart of the host; a guest without a NIC driver is diagnosed,
               and another has its lease; a forced stop; behind NAT, OpenSSH reaches a guest and the openstack client
               lists it through a hub; a contractor uses one VM until a date"}
    - {name: restore, limit: 90m, tests: [TestRestore],
       shows: "a container: VMs of five kinds, a volume and an image equal their entire definitions after a restore
               beside the original, in place, with the destroyed site, and at another site; VMs start only with their
               data; a guest that wrote during the backup has every record"}
    - {name: replace, limit: 50m, tests: [TestReplace],
       shows: "one command replaces a container without a hub, and its VM runs again with every saved record"}
    - {name: local, limit: 90m, tests: [TestLocalRestore],
       shows: "a container without Ceph: VMs of five kinds and an image equal their entire definitions after a restore
               beside the original, in place, with the destroyed site, and at another site"}
    - {name: full, limit: 30m, disk: 16, tests: [TestFullHost],
       shows: "a container with three OSDs and a memory limit of 19 GiB: VMs take all that Nova offers, fill their
               memory, and use their disks until the OSDs are near their targets; nothing is killed or stalls, and the
               available memory stays above the limit of memory-short"}
    - {name: guest-files, tier: gate, where: process, limit: 20m, needs: [guestfish], programs: [guest-kernel],
       packages: [./appliance/command/backupfile], tests: [TestGuestFiles, TestUnreadableGuests],
       shows: "libguestfs lists and fetches files of a disk of 20 GiB through NBD; encrypted and damaged disks"}
    - {name: shop, tier: gate, lane: computes, limit: 75m, after: kubernetes-build, programs: [postgresql],
       packages: [./test/e2e/allinone], tests: [TestShop],
       follows: [docs/operate/backups.md, docs/examples],
       shows: "the example chart returns to its snapshots; a container with Ceph, a UEFI guest and that chart is
               destroyed; the manual's commands, typed as printed, bring both back with their data from the recovery
               kit, on a spare with another disk and NIC: by site replace as of an earlier time, and again by
               network boot"}
    - {name: shop-local, tier: gate, lane: computes, limit: 75m, after: kubernetes-build, programs: [postgresql],
       packages: [./test/e2e/allinone], tests: [TestShopWithoutCeph],
       follows: [docs/operate/backups.md, docs/examples],
       shows: "the same restores without Ceph, after three outages with a UPS"}
    - {name: tempest, tier: qualify, group: upstream, limit: 45m, needs: &tempest [fdisk, syslinux],
       tests: [TestTempest],
       shows: "a container with Ceph: Tempest's smoke tests, with SSH validation"}
    - {name: tempest-apis, limit: 90m, needs: *tempest, tests: [TestTempestAPIs],
       shows: "a container with Ceph: Tempest's tests of the image, network and volume APIs"}
    - {name: tempest-compute, limit: 90m, needs: *tempest, tests: [TestTempestCompute],
       shows: "a container with Ceph: Tempest's tests of the compute API, except its package servers"}
    - {name: tempest-servers, limit: 90m, needs: *tempest, tests: [TestTempestServers],
       shows: "a container with Ceph: Tempest's tests of the compute API in its package servers"}
  - {name: all-in-one, tier: soak, where: containers, limit: 60m, after: kubernetes-build,
     packages: [./test/e2e/openstack], tests: [TestAllInOne],
     shows: "a container with all components: images and volumes in Ceph, a VM with a console and a floating IP;
             a VM on the host's LAN; site verify; an ingress beside Horizon; a power cut; metrics and a support bundle
             with Ceph, pods and VMs"}

- feature: The cloud on its own kernel
  scenarios:
  - name: all-in-one-vm
    tier: qualify
    group: own-kernel
    disk: 30
    where: VM
    limit: 90m
    needs: [libfaketime]
    packages: [./test/e2e/allinone]
    parts:
    - {name: install, after: kubernetes-build, tests: [TestOwnKernel/install],
       shows: "one host with all components is installed with Secure Boot; no unit hits its memory limit or sandbox"}
    - {name: update, continues: true, tests: [TestOwnKernel/update],
       shows: "pods with krbd and CephFS volumes that grow, on an encrypted OSD; a KVM guest on the kernel's datapath;
               they return with their data after an update to another kernel"}
    - {name: shutdown, continues: true, tests: [TestOwnKernel/shutdown],
       shows: "a rollback keeps unsynced writes, and restores declared state; pods and the guest return with their data
               after a power cut; site verify; the power button keeps unsynced writes to krbd; two encrypted OSDs are
               unlocked in the next boot; no unit has hit its memory limit or sandbox in any boot"}
  - {name: hypervisor, tier: qualify, group: own-kernel, where: VM, limit: 90m,
     packages: [./test/e2e/cluster], tests: [TestHypervisor],
     shows: "a hypervisor on its own kernel runs a Debian guest: KVM, vhost-net, Geneve, an encrypted OSD, a volume, a
             power cut, the host's LAN, a reset"}

- feature: OpenStack on three hosts
  scenarios:
  - name: cloud
    tier: gate
    where: containers
    limit: 90m
    packages: [./test/e2e/cluster]
    parts:
    - {name: failover,
       tests: [TestCloud],
       shows: "a cloud grows to three hosts and a worker; VMs migrate, resize, and are evacuated, with their UEFI
               variables and TPM; the control plane and a router's gateway fail over, and a controller during a
               creation; VMs start in order after a power cut, and run once after interrupted migrations; a failed
               metadata agent restarts"}
    - {name: takeover, limit: 45m,
       tests: [TestTakeover],
       shows: "standbys of the control plane follow its settings, and take over without a restart: on request, by lease,
               and with a BMC, each stage timed; the second hypervisor returns without a pause of floating IPs"}
    - {name: update, needs: [s3cmd], after: kubernetes-build,
       tests: [TestCloudUpdate],
       shows: "all components: backups restore OpenStack on one host, on three, and after the loss of its volume;
               an update fails no request, and a VM keeps its TCP stream"}
    - {name: secrets, lane: computes, needs: *browser, after: kubernetes-build,
       tests: [TestCloudSecrets],
       shows: "a controller and a worker rotate the secrets of all components while pods write and a VM migrates;
               each old credential is refused; Chromium starts a live migration"}
    - {name: secrets-alone, tier: soak, after: kubernetes-build,
       tests: [TestSecretsAlone],
       shows: "one host rotates the secrets of all components while a pod and a VM write; each old credential is
               refused"}
    - {name: two-servers, needs: [s3cmd], after: kubernetes-build,
       tests: [TestTwoServersCloud],
       shows: "two servers with one disk each and a witness of its own recipe in another subnet: site verify; VMs and
               pods write while a server, the witness and its slow uplink are lost in turn, and all are updated"}
  - name: cloud-upgrade
    tier: soak
    where: containers
    limit: 90m
    packages: [./test/e2e/cluster]
    parts:
    - {name: faults, needs: [chromium, libnss3-tools],
       tests: [TestCloudFaults],
       shows: "a cloud of the previous release grows through power cuts; migrations that stall or lose a host; an
               evacuation that fails; a full Ceph"}
    - {name: undo,
       tests: [TestCloudUndo],
       shows: "a failed migration of OpenStack's databases returns to their snapshot; an update of their series
               is undone"}

- feature: Devices for pods and VMs
  scenarios:
  - name: devices
    tier: soak
    where: VM
    packages: [./test/e2e/kubernetes]
    parts:
    - {name: host, limit: 30m,
       tests: [TestHostDevices],
       shows: "a VM without Kubernetes creates virtual functions, binds and releases drivers, and refuses bad devices;
               it has the platform CPUs and huge pages of its site file"}
    - {name: pods, limit: 60m, after: kubernetes-build,
       tests: [TestDevices],
       shows: "testpmd in a pod forwards between two virtual functions, also after a power cut; an accelerator
               reaches it"}
  - name: cloud-devices
    tier: soak
    packages: [./test/e2e/cluster]
    parts:
    - {name: passthrough, where: VM, limit: 90m,
       tests: [TestCloudDevices],
       shows: "a hypervisor in a VM gives an accelerator, an SR-IOV port and a CPU to a nested guest; its switch
               then takes the NIC through vfio, and has a link"}
    - {name: dpdk, where: containers, limit: 30m, needs: [iputils-ping],
       tests: [TestCloudDPDK],
       shows: "a container runs Open vSwitch on DPDK: a VM with huge pages responds to a ping through vhost-user"}

- feature: The hub
  scenarios:
  - name: hub-server
    tier: gate
    where: process
    packages: [./appliance/hub]
    parts:
    - {name: fleet, limit: 30m, tests: [TestModel, TestBadReleases],
       shows: "100 random sequences of commands, typos, restores and outages: every simulated site ends reachable, and
               no reverted value reaches a further one; among 1,000 simulated sites, three releases that fail in
               different ways each stop at the canary"}
    - {name: postgresql, limit: 60m, needs: *browser, programs: [glewlwyd, postgresql, proxies],
       shows: "all tests of the hub's package, with PostgreSQL in place of SQLite; HAProxy and nginx with Debian's
               timeouts keep idle links, and without keepalives a site adapts its heartbeat; Chromium signs in at
               Debian's Glewlwyd, with roles from a group claim and with none"}
    - {name: standby, limit: 15m, programs: [postgresql], tests: [TestStandby],
       shows: "20 simulated sites with the shipped times return within 2 minutes after the active hub is killed or frozen"}
  - name: hub
    parts:
    - {name: sites, tier: gate, lane: waits, where: containers, limit: 60m,
       packages: [./test/e2e/site], tests: [TestFleet],
       shows: "three container sites behind NAT and proxies, on a bad link, beside 2,000 simulated: a good release
               and one that cuts the uplink, mistyped URLs and proxies, a load balancer, a restore drill, a revert, and
               a removal"}
    - {name: reach, tier: gate, lane: waits, where: containers, limit: 60m, after: kubernetes-build,
       needs: [chromium-headless-shell, fonts-dejavu-core, openssh-client],
       packages: [./test/e2e/kubernetes], tests: [TestThroughHub],
       shows: "kubectl, OpenSSH and Chromium reach a container site through the hub, and only while it runs; a tunnel
               reaches a service, and SSH forwards nothing; two commands update an application at 301 sites, and a
               broken chart stops at the canary; the browser starts a campaign, whose canary fails"}
    - {name: proxy, tier: soak, where: containers, limit: 60m, programs: [servers],
       packages: [./test/e2e/site], tests: [TestHub],
       shows: "a container site behind an HTTP proxy: calls, a campaign, a release that cuts the uplink"}
    - {name: install, tier: gate, lane: waits, where: containers, limit: 50m, needs: *browser,
       packages: [./test/e2e/boot], tests: [TestInstallThroughHubContainers],
       follows: [docs/fleet/sites.md, docs/operate/encryption.md],
       shows: "two sites from a CSV file are installed behind NAT: a used medium, no DHCP, a wrong gateway, a power
               cut, and the group's newer release; the browser starts a campaign, whose canary fails its health gate,
               and a double click on Resume does not reach the second site"}
    - {name: install-vm, tier: soak, where: VM, limit: 60m,
       packages: [./test/e2e/boot], tests: [TestInstallThroughHub],
       follows: [docs/fleet/sites.md, docs/operate/encryption.md],
       shows: "a VM behind NAT is installed from a SATA CD, recovered after its TPM is cleared, and replaced by a spare,
               without a key press"}
    - {name: vm, tier: soak, where: VM, limit: 60m,
       packages: [./test/e2e/site], tests: [TestHubWithVM],
       shows: "a site of one VM: a campaign stops at a release that hangs in three ways, and the site returns"}

- feature: The quick start, and building images
  scenarios:
  - name: quickstart
    where: containers
    parts:
    - {name: package, tier: qualify, group: packaging, limit: 60m,
       packages: [./test/bare], tests: [TestFirstHour],
       follows: [docs/start/quickstart.md],
       shows: "the quick start with the Debian package, on a bare Debian 12 and 13"}
    - {name: vm, tier: gate, lane: computes, limit: 40m, needs: [openssh-client],
       packages: [./test/e2e/cluster], tests: [TestQuickStartVM],
       follows: [docs/start/quickstart.md],
       shows: "the quick start's VM, typed as the page shows it: a host with Ceph, and Debian with SSH on the LAN"}
    - {name: media, tier: gate, lane: waits, where: containers, limit: 30m,
       packages: [./test/e2e/boot], tests: [TestInstallContainers],
       follows: [docs/start/first-site.md],
       shows: "containers are installed from a site's medium and from the published image; the wrong site, address,
               fingerprint and code are refused"}
    - {name: first-site, tier: gate, lane: computes, limit: 60m, needs: [openssh-client],
       packages: [./test/e2e/allinone], tests: [TestFirstSite],
       follows: [docs/start/first-site.md],
       shows: "the page of the first site, typed in a container lab: build, stick, a Debian VM, its backup to S3, a
               restored copy that boots with its data, and the checklist"}
    - {name: clients, tier: qualify, group: packaging, where: process, limit: 45m,
       packages: [./test/wine, ./test/site, ./appliance/backup/export],
       tests: [TestMacOSCompiles, TestWindowsFiles, TestWindows, TestWindowsExport],
       shows: "roost.exe under Wine operates a site and a hub, and exports backups; roost for macOS is only compiled"}
    - {name: dist, tier: qualify, group: packaging, limit: 60m, after: kubernetes-build,
       packages: [./test/e2e/site], tests: [TestDist],
       shows: "make dist writes signed files without private keys; its package and archives install and update a site"}
    - {name: cloud, tier: soak, limit: 40m, after: kubernetes-build,
       packages: [./test/e2e/cluster], tests: [TestQuickStart],
       follows: [docs/start/quickstart.md],
       shows: "roost lab create makes a cloud of three hosts, whose pod survives a power cut and a pulled cable"}
  - name: build-tools
    tier: soak
    parts:
    - {name: apt, where: upstream, limit: 60m,
       packages: [./builder/lock], tests: [TestApt],
       shows: "the resolver against apt-get, on 437 sets of packages"}
    - {name: dpkg, where: upstream, limit: 45m, needs: [gcc, mmdebstrap, openssl],
       packages: [./builder], tests: [TestImagesEqualDpkg],
       shows: "images with 100 packages that create an account or ship a service equal mmdebstrap's result"}
    - {name: cosign, where: upstream, limit: 30m,
       packages: [./images/depot], tests: [TestCosignVerifies],
       shows: "cosign verifies a release"}
    - {name: toolchain, where: process, limit: 20m,
       packages: [./builder/toolchain, ./builder/program], tests: [TestRealProxy, TestRealToolchain],
       shows: "a downloaded Go toolchain compiles the same bytes"}
    - {name: relock, where: process, limit: 20m,
       packages: [./test/e2e], tests: [TestRelock],
       shows: "the fixture locks a copy again when the mirror has dropped a package"}
  - name: reproducible
    tier: soak
    where: process
    limit: 90m
    packages: [./builder]
    parts:
    - {name: edge, tier: qualify, group: packaging, limit: 45m, tests: [TestReproducible],
       shows: "edge is built twice, once with empty caches, to the same bytes"}
    - {name: kube, after: kubernetes-build, tests: [TestProgramsReproducible],
       shows: "Kubernetes is compiled with an empty Go cache to the same bytes"}
    - {name: programs, after: kubernetes-build, tests: [TestProgramsReproducible],
       shows: "the same for the other programs of the recipes"}
    - {name: 1, after: kubernetes-build, tests: [TestRecipesReproducible],
       shows: "the other recipes are built twice to the same bytes, part 1 of 2"}
    - {name: 2, after: kubernetes-build, tests: [TestRecipesReproducible],
       shows: "the other recipes are built twice to the same bytes, part 2 of 2"}
  - {name: popular, tier: soak, where: process, limit: 90m,
     packages: [./builder], tests: [TestPopularPackages],
     shows: "an image builds with each of the popular packages"}

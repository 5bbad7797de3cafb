# Kubernetes with containerd, the CNI plugins, CoreDNS and the pause image. The control plane and node programs
# are one binary, built from the published Go modules. No image is pulled at run time. roostd writes units, settings
# and certificates, and starts the services that the site configuration assigns to the host.
include: [backup.yaml]
component: {name: kubernetes, of: kube}
optionalIncludes: [containerd.yaml, helm.yaml]
packages:
  - containerd    # only for a lock without containerd 2
  - runc
recommends:
  - nfs-common    # mount.nfs, for NFS volumes
programs:
  - {name: volumed, package: ./appliance/volumed, target: /usr/bin/volumed}    # the driver of local volumes
  - name: kube
    modules:
      - {path: k8s.io/kubernetes, version: v1.37.1, nested: v0.37.1}
    commands:
      - k8s.io/kubernetes/cmd/kube-apiserver
      - k8s.io/kubernetes/cmd/kube-controller-manager
      - k8s.io/kubernetes/cmd/kube-proxy
      - k8s.io/kubernetes/cmd/kube-scheduler
      - k8s.io/kubernetes/cmd/kubectl
      - k8s.io/kubernetes/cmd/kubelet
    stamps:
      k8s.io/component-base/version.gitVersion: v1.37.1
      k8s.io/component-base/version.gitMajor: 1
      k8s.io/component-base/version.gitMinor: 37
      k8s.io/component-base/version.gitTreeState: clean
      k8s.io/component-base/version.buildDate: 2026-09-23T17:06:22Z    # when the version was published
      k8s.io/client-go/pkg/version.gitVersion: v1.37.1
      k8s.io/client-go/pkg/version.gitMajor: 1
      k8s.io/client-go/pkg/version.gitMinor: 37
      k8s.io/client-go/pkg/version.gitTreeState: clean
      k8s.io/client-go/pkg/version.buildDate: 2026-09-23T17:06:22Z
    target: /usr/bin/kube
  - name: cni
    modules:
      - {path: github.com/containernetworking/plugins, version: v1.9.1}
    commands:
      - github.com/containernetworking/plugins/plugins/ipam/host-local
      - github.com/containernetworking/plugins/plugins/ipam/static
      - github.com/containernetworking/plugins/plugins/main/bridge
      - github.com/containernetworking/plugins/plugins/main/host-device
      - github.com/containernetworking/plugins/plugins/main/ipvlan
      - github.com/containernetworking/plugins/plugins/main/loopback
      - github.com/containernetworking/plugins/plugins/main/macvlan
      - github.com/containernetworking/plugins/plugins/main/ptp
      - github.com/containernetworking/plugins/plugins/main/vlan
      - github.com/containernetworking/plugins/plugins/meta/bandwidth
      - github.com/containernetworking/plugins/plugins/meta/firewall
      - github.com/containernetworking/plugins/plugins/meta/portmap
      - github.com/containernetworking/plugins/plugins/meta/sbr
      - github.com/containernetworking/plugins/plugins/meta/tuning
    target: /usr/lib/cni/cni
  - name: coredns
    modules:
      - {path: github.com/coredns/coredns, version: v1.14.6}
    main: |
      // CoreDNS with the plugins that a cluster's name service uses: a third of the size of all.
      package main

      import (
      	"github.com/coredns/coredns/core/dnsserver"
      	"github.com/coredns/coredns/coremain"
      	_ "github.com/coredns/coredns/plugin/bind"
      	_ "github.com/coredns/coredns/plugin/cache"
      	_ "github.com/coredns/coredns/plugin/errors"
      	_ "github.com/coredns/coredns/plugin/forward"
      	_ "github.com/coredns/coredns/plugin/health"
      	_ "github.com/coredns/coredns/plugin/hosts"
      	_ "github.com/coredns/coredns/plugin/kubernetes"
      	_ "github.com/coredns/coredns/plugin/loadbalance"
      	_ "github.com/coredns/coredns/plugin/log"
      	_ "github.com/coredns/coredns/plugin/loop"
      	_ "github.com/coredns/coredns/plugin/metrics"
      	_ "github.com/coredns/coredns/plugin/ready"
      	_ "github.com/coredns/coredns/plugin/reload"
      	_ "github.com/coredns/coredns/plugin/rewrite"
      )

      func main() {
      	// In this order a query goes through them, which is that of upstream's plugin.cfg.
      	dnsserver.Directives = []string{
      		"reload", "bind", "ready", "health", "prometheus", "errors", "log", "cache", "rewrite", "loadbalance",
      		"hosts", "kubernetes", "loop", "forward",
      	}
      	coremain.Run()
      }
  - name: pause
    main: |
      // Pause holds the namespaces of a pod: it sleeps, and takes the exit status of children that nobody else waits for.
      package main

      import (
      	"os"
      	"os/signal"
      	"syscall"
      )

      func main() {
      	stop := make(chan os.Signal, 1)
      	signal.Notify(stop, syscall.SIGINT, syscall.SIGTERM)
      	children := make(chan os.Signal, 1)
      	signal.Notify(children, syscall.SIGCHLD)
      	for {
      		select {
      		case <-stop:
      			return
      		case <-children:
      			for {
      				if pid, err := syscall.Wait4(-1, nil, syscall.WNOHANG, nil); pid <= 0 || err != nil {
      					break
      				}
      			}
      		}
      	}
      }
oci:
  - {name: "roost.local/pause:1.0", program: pause, user: "65535:65535"}
  - {name: "roost.local/coredns:1.14.6", program: coredns, arguments: ["-conf", /etc/coredns/Corefile], user: "65534:65534"}
state:
  - {path: /var/lib/containerd, mode: 0700}
  - {path: /var/lib/kubelet, mode: 0700}
  - {path: /var/lib/cni, mode: 0700}
  - {path: /var/lib/nfs}
  - {path: /var/log/pods, mode: 0750}
  - {path: /var/log/containers}
ports:
  - {port: 2379, unit: roost-control.service, local: true}             # the site's store, for the API server
  - {port: 6443, unit: kube-apiserver.service, from: management}       # Kubernetes API, for nodes, pods and users
  - {port: 6444, unit: kube-api-proxy.service, local: true}            # proxy to the API servers, for this node
  - {port: 10248, unit: kubelet.service, local: true}                  # kubelet health
  - {port: 10249, unit: kube-proxy.service, local: true}               # kube-proxy metrics
  - {port: 10250, unit: kubelet.service, from: pods}                   # kubelet API, for the API servers
  - {port: 10251, unit: roostd.service, local: true}                   # the metrics API, for the API server
  - {port: 10252, unit: roostd.service, local: true}                   # relay to the site's registry, for containerd
  - {port: 10256, unit: kube-proxy.service, local: true}               # kube-proxy health
  - {port: 10257, unit: kube-controller-manager.service, local: true}  # controller manager
  - {port: 10259, unit: kube-scheduler.service, local: true}           # scheduler
  - {port: 32768-60999, unit: containerd.service, local: true}         # an ephemeral port, for kubectl exec
sysctl:
  net.ipv4.ip_forward: 1
  fs.inotify.max_user_instances: 8192
  fs.inotify.max_user_watches: 524288
  # Values that the kubelet requires (protectKernelDefaults).
  vm.overcommit_memory: 1
  vm.panic_on_oom: 0
  kernel.panic: 10
  kernel.panic_on_oops: 1
  kernel.keys.root_maxkeys: 1000000
  kernel.keys.root_maxbytes: 25000000
files:
  # A privileged pod gets the loop devices that exist when it starts.
  - path: /usr/lib/modules-load.d/kubernetes.conf
    content: |
      overlay
      nf_conntrack
      loop
  # The kubelet stops pods before shutdown. logind waits for the kubelet's maximum grace period plus a margin.
  - path: /usr/lib/systemd/logind.conf.d/50-kubernetes.conf
    content: |
      [Login]
      InhibitDelayMaxSec=195
  # vfio locks all memory that a device can access. Containers inherit the limit; their cgroups still bound them.
  - path: /usr/lib/systemd/system/containerd.service.d/40-roost-memlock.conf
    content: |
      [Service]
      LimitMEMLOCK=infinity
  # Containers inherit this limit too. Debian's is 2^30, and programs that size a table by it run out of memory.
  - path: /usr/lib/systemd/system/containerd.service.d/40-roost-nofile.conf
    content: |
      [Service]
      LimitNOFILE=1048576
  # Under memory pressure the kernel reclaims the pages of pods before those of the platform. A unit's protection
  # counts only within that of its slice.
  - path: /usr/lib/systemd/system/system.slice.d/40-kubernetes.conf
    content: |
      [Slice]
      MemoryLow=1G
  # The store's heartbeats must not wait for the API server and containerd, which busy pods keep busy.
  - path: /usr/lib/systemd/system/roost-control.service.d/40-kubernetes.conf
    content: |
      [Service]
      MemoryLow=512M
      CPUWeight=1000
  # The sockets of the daemon's device plugin. The directory must exist before the daemon's sandbox is set up.
  - path: /usr/lib/tmpfiles.d/roost-device-plugins.conf
    content: |
      d /var/lib/kubelet/device-plugins 0750 root root -
  - path: /usr/lib/systemd/system/roostd.service.d/40-device-plugins.conf
    content: |
      [Service]
      ReadWritePaths=-/var/lib/kubelet/device-plugins
  # The default path of local-path-provisioner. It is no state, so the site reports data there as not backed up.
  - {path: /opt/local-path-provisioner, link: ../var/opt/local-path-provisioner}
  - path: /usr/lib/tmpfiles.d/roost-local-path.conf
    content: |
      d /var/opt/local-path-provisioner 0700 root root -
  # For containerd 1.7. containerd.yaml replaces it.
  - path: /etc/containerd/config.toml
    content: |
      version = 2
      disabled_plugins = ["io.containerd.snapshotter.v1.btrfs", "io.containerd.snapshotter.v1.zfs", "io.containerd.snapshotter.v1.devmapper", "io.containerd.snapshotter.v1.aufs"]
      [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "roost.local/pause:1.0"
        enable_unprivileged_ports = true
        enable_unprivileged_icmp = true
        device_ownership_from_security_context = true    # else only root can open a raw block volume
        image_pull_with_sync_fs = true    # else a power cut soon after a pull leaves an image with empty files
        [plugins."io.containerd.grpc.v1.cri".cni]
          bin_dir = "/usr/lib/cni"
          conf_dir = "/etc/cni/net.d"
        [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
          runtime_type = "io.containerd.runc.v2"
          [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
            SystemdCgroup = true
        [plugins."io.containerd.grpc.v1.cri".registry]
          config_path = "/etc/containerd/certs.d:/run/roost/kubernetes/certs.d"    # by hand; kubernetes.registries
  - {path: /etc/cni/net.d, directory: true}
units:
  enable: [containerd.service]
  # An NFS client needs no daemon, except for the locks of NFSv3. These would listen on the network.
  mask: [rpcbind.service, rpcbind.socket, rpc-statd.service, rpc-statd-notify.service]
remove:
  - /usr/sbin/start-statd    # mount.nfs calls it, and it runs rpc.statd itself if systemd refuses to
  - /usr/lib/systemd/system-generators/nfs-server-generator
  - /usr/lib/systemd/system-generators/rpc-pipefs-generator
gates:
  - {name: kubernetes, kind: component}

package kubernetes

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"

	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/component/kubernetes/metrics"
	"roost/appliance/component/kubernetes/networkpolicy"
	"roost/appliance/spec"
)

// plan has all inputs for rendering this host's files.
type plan struct {
	roles
	protection
	exposure
	spec          spec.Kubernetes  // settings, with their defaults
	stored        *spec.Kubernetes // settings without defaults
	host, node    string           // ID and name of this host
	address       string           // advertised address of this host
	siteAddresses []string         // the site's virtual IPs, on a controller
	witness       bool             // its personality is witness
	dns           string           // cluster IP of the DNS service
	security      string           // Pod Security level
	// reserved CPUs, which no pod gets exclusively; empty: pods have no exclusive CPUs
	reservedCPUs string
	strictCPUs   bool // the reserved CPUs include the CPUs of VMs, so no pod runs on them
	entireCores  bool // exclusive CPUs are entire cores, so that no other workload runs on a sibling
	cpuManaged   bool // CPUs are reserved, or once were
	aligned      bool // pods have devices, which are aligned with their CPUs
	volumes      bool // pods have volumes on Ceph
	shared       bool // pods have shared volumes on CephFS
	snapshots    bool // volumes on Ceph have snapshots
	localDriver  bool // pods have volumes on this host
	ingress      bool // this host serves Ingress on ports 80 and 443

	// MiB of memory reserved for VMs, Ceph and the platform; 0: pods may use all free memory
	reserved int
	space    int64 // size of the state partition, bytes

	runtime string // the image's containerd configuration if registry passwords must be added; else empty
	egress  string // the API server's environment file; empty: it uses no proxy
}

// setSafeguards applies the safeguards of resolved settings.
func (p *plan) setSafeguards(k spec.Kubernetes) {
	p.security = k.PodSecurity
	p.nodePorts = k.NodePortAddresses
	p.protected = *k.ProtectHosts
	p.strictIngress = *k.StrictIngress
}

// Paths on the machine, relative to its root.
const (
	runDir    = "run/roost/kubernetes" // configuration; volatile
	unitDir   = component.UnitDir
	keyDir    = "var/lib/roost/kubernetes" // keys and certificates of this host
	netDir    = "etc/cni/net.d"            // CNI configuration directory
	netFile   = netDir + "/10-roost.conflist"
	resolved  = "run/systemd/resolve/resolv.conf" // the machine's own DNS servers
	runtimeAt = "unix:///run/containerd/containerd.sock"
)

// settings renders an object as a configuration file. JSON is valid YAML.
func settings(path string, object map[string]any) component.File {
	b, err := json.MarshalIndent(object, "", "  ")
	if err != nil {
		panic(err) // only strings, numbers, lists and maps
	}
	return component.File{Path: runDir + "/" + path, Mode: 0o644, Text: string(b) + "\n"}
}

// files returns the configuration and units of this host. They refer to keys by path and contain none.
func (p plan) files() []component.File {
	files := []component.File{
		settings("kubelet.yaml", p.kubelet()),
		settings("kubelet.conf", kubeconfig(proxyPort, keyAt(clusterCA+".crt"), keyAt(certKubelet))),
		settings("kube-proxy.yaml", p.proxy()),
		settings("kube-proxy.conf", kubeconfig(proxyPort, keyAt(clusterCA+".crt"), keyAt(certProxy))),
	}
	if p.control {
		files = append(files,
			settings("controller-manager.conf", kubeconfig(apiPort, clusterCA+".crt", certController)),
			settings("scheduler.conf", kubeconfig(apiPort, clusterCA+".crt", certScheduler)),
			settings(auditFile, p.audit()), settings(admissionFile, p.admission()))
	}
	if p.control && p.spec.OIDC != nil {
		files = append(files, settings(authenticationFile, authentication(*p.spec.OIDC)))
	}
	if p.control && p.volumes {
		files = append(files, settings("volumes.conf", kubeconfig(apiPort, clusterCA+".crt", certVolumes)))
	}
	files = append(files, p.registryFiles()...)
	files = append(append(files, p.policyFiles()...), p.egressFiles()...)
	for _, u := range p.units() {
		if !u.InImage() {
			files = append(files, u.File())
		}
	}
	return files
}

func keyAt(name string) string { return "/" + keyDir + "/" + name }

// kubeconfig returns a kubeconfig for a port of the loopback interface, with the CA file authority and the client files
// cert.crt and cert.key. The control plane uses its own API server, which must not be older than it.
func kubeconfig(port int, authority, cert string) kube.Object {
	return kube.Object{
		"apiVersion": "v1", "kind": "Config", "current-context": "roost",
		"clusters": []any{kube.Object{"name": "roost", "cluster": kube.Object{"server": loopbackURL(port),
			"certificate-authority": authority}}},
		"users": []any{kube.Object{"name": "roost", "user": kube.Object{"client-certificate": cert + ".crt",
			"client-key": cert + ".key"}}},
		"contexts": []any{kube.Object{"name": "roost", "context": kube.Object{"cluster": "roost", "user": "roost"}}},
	}
}

// kubelet returns the KubeletConfiguration (kubelet.config.k8s.io/v1beta1).
func (p plan) kubelet() kube.Object {
	settings := kube.Object{
		"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
		"authentication": kube.Object{"anonymous": kube.Object{"enabled": false},
			"webhook": kube.Object{"enabled": true},
			"x509":    kube.Object{"clientCAFile": keyAt(clusterCA + ".crt")}},
		"authorization": kube.Object{"mode": "Webhook"},
		"tlsCertFile":   keyAt(certNode + ".crt"), "tlsPrivateKeyFile": keyAt(certNode + ".key"),
		"containerRuntimeEndpoint": runtimeAt, "cgroupDriver": "systemd",
		"clusterDNS": []string{p.dns}, "clusterDomain": p.spec.Domain, "resolvConf": "/" + resolved,
		"volumePluginDir":    "/var/lib/kubelet/volume-plugins", // the default is in the read-only image
		"healthzBindAddress": "127.0.0.1",
		// A lease signals liveness; the full status is written when it changes.
		"nodeStatusUpdateFrequency": "5s", "nodeStatusReportFrequency": "5m",
		// Pods share the state partition with the platform. Unused images are collected first, then pods that fill it
		// are evicted, both long before the Ceph monitor and the databases stop (see mon_data_avail_crit in package
		// ceph). The release's own images are pinned.
		"imageGCHighThresholdPercent": 80, "imageGCLowThresholdPercent": 75,
		"evictionHard": kube.Object{
			"memory.available":  "100Mi",
			"nodefs.available":  p.spare(),
			"imagefs.available": p.spare(),
			"nodefs.inodesFree": "5%",
		},
	}
	for name, period := range gracefulShutdown(p.spec.Kubelet.Grace()) {
		settings[name] = period
	}
	overrideKubelet(settings, p.spec.Kubelet)
	if p.witness {
		settings["registerWithTaints"] = []any{kube.Object{"key": witnessTaint, "effect": "NoSchedule"}}
	}
	p.limitPods(settings)
	if p.aligned {
		settings["topologyManagerPolicy"] = alignment
	}
	if p.reservedCPUs != "" {
		// Guaranteed pods with integer CPU requests get exclusive CPUs; all others share the rest.
		settings["cpuManagerPolicy"] = "static"
		settings["reservedSystemCPUs"] = p.reservedCPUs
		if options := p.cpuOptions(); len(options) > 0 {
			settings["cpuManagerPolicyOptions"] = options
		}
	}
	return settings
}

// spare returns the eviction threshold of the state partition: 6 %, and at least 1 GiB.
func (p plan) spare() string { return fmt.Sprintf("%dMi", max(p.space/100*6, 1<<30)>>20) }

// proxy returns the KubeProxyConfiguration (kubeproxy.config.k8s.io/v1alpha1). The kernel sizes the conntrack table by
// memory, so kube-proxy's sizing by CPU count is disabled.
func (p plan) proxy() kube.Object {
	return p.withNodePorts(kube.Object{
		"apiVersion": "kubeproxy.config.k8s.io/v1alpha1", "kind": "KubeProxyConfiguration",
		"mode": "nftables", "clusterCIDR": p.spec.Pods, "hostnameOverride": p.node,
		"clientConnection":   kube.Object{"kubeconfig": "/" + runDir + "/kube-proxy.conf"},
		"healthzBindAddress": "127.0.0.1:10256", "metricsBindAddress": p.metricsAddress() + ":10249",
		"conntrack": kube.Object{"maxPerCore": 0, "min": 0, "tcpEstablishedTimeout": "0s", "tcpCloseWaitTimeout": "0s"},
	})
}

// encryption returns the EncryptionConfiguration for Secrets (apiserver.config.k8s.io/v1). It contains the keys of all
// generations. The current one is first, and so encrypts.
func encryption(keys [][]byte, current int) ([]byte, error) {
	var list []kube.Object
	for i, key := range keys {
		list = append(list, kube.Object{"name": fmt.Sprint("site-", i),
			"secret": base64.StdEncoding.EncodeToString(key)})
	}
	list[0]["name"] = "site" // frozen: stored Secrets name their key
	list[0], list[current] = list[current], list[0]
	return json.Marshal(kube.Object{
		"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
		"resources": []any{kube.Object{"resources": []string{"secrets"}, "providers": []any{
			kube.Object{"secretbox": kube.Object{"keys": list}},
			kube.Object{"identity": kube.Object{}},
		}}},
	})
}

// network returns the CNI configuration of this node: routed, with addresses from the node's pod CIDR (CNI 1.0.0: ptp,
// host-local, portmap).
func (p plan) network(pods string) string {
	f := settings("", kube.Object{
		"cniVersion": "1.0.0", "name": networkpolicy.NetworkName,
		"plugins": []any{
			kube.Object{"type": "ptp",
				"ipam": kube.Object{"type": "host-local", "ranges": []any{[]any{kube.Object{"subnet": pods}}},
					"routes": []any{kube.Object{"dst": "0.0.0.0/0"}}}, "mtu": podMTU(p.spec.PodMTU, p.address)},
			kube.Object{"type": "portmap", "capabilities": kube.Object{"portMappings": true}},
		},
	})
	return f.Text
}

// credentials returns systemd credentials that are named like their files.
func credentials(names ...string) (list [][2]string) {
	for _, name := range names {
		dir := keyDir
		if strings.HasSuffix(name, ".conf") {
			dir = runDir
		}
		list = append(list, [2]string{name, dir + "/" + name})
	}
	return list
}

// confinement returns the sandbox of an unprivileged service.
func confinement() []string {
	return component.Confinement("DynamicUser=yes", "PrivateDevices=yes", "MemoryDenyWriteExecute=yes",
		"RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK", "CapabilityBoundingSet=")
}

func restartLines() []string {
	return []string{"Restart=always", "RestartSec=1", "LimitNOFILE=1048576"}
}

// controlLines returns the [Service] lines of the API server, the controller manager and the scheduler.
func controlLines() []string {
	return append(append(restartLines(), controlOOMScore), confinement()...)
}

// units returns the services of this host in dependency order; they are stopped in reverse.
func (p plan) units() []component.Unit {
	agent := append(restartLines(), "KillMode=process", "OOMScoreAdjust=-999")
	if p.cpuManaged {
		agent = append(agent, "ExecStartPre=-/usr/bin/find /"+cpuState+" ! -newer "+keyAt(cpuLayoutFile)+" -delete")
	}
	runtime := component.Unit{Name: "containerd.service"} // unit and configuration are in the image
	if p.runtime != "" {
		runtime.Reads = []string{passwordsConf, passwordsUnit}
	}
	first := []component.Unit{runtime, apiProxy()}
	if p.control {
		first = append(first, p.apiserver())
	}
	if p.member {
		first = append(first, p.controllerManager(), p.scheduler())
	}
	first = append(first, p.localUnits()...)
	list := append(append(first, p.volumeUnits()...), []component.Unit{
		{Name: "kubelet.service", Description: "Kubernetes node agent",
			Head: []string{"After=containerd.service " + proxyUnit, "Wants=containerd.service",
				"StartLimitIntervalSec=0"},
			Program: []string{"/usr/bin/kubelet", "--config=/" + runDir + "/kubelet.yaml", "--kubeconfig=/" +
				runDir + "/kubelet.conf",
				"--hostname-override=" + p.node, "--node-ip=" + p.address,
				"--node-labels=" + hostLabel + "=" + p.host},
			Lines: agent,
			Reads: []string{runDir + "/kubelet.yaml", runDir + "/kubelet.conf", keyDir + "/" + certNode + ".crt",
				keyDir + "/" + certKubelet + ".crt", keyDir + "/" + clusterCA + ".crt"}},
		{Name: "kube-proxy.service", Description: "Kubernetes service addresses",
			Head:    []string{"StartLimitIntervalSec=0"},
			Program: []string{"/usr/bin/kube-proxy", "--config=/" + runDir + "/kube-proxy.yaml"},
			Lines:   append(restartLines(), p.serviceRoute()...),
			Reads: []string{runDir + "/kube-proxy.yaml", runDir + "/kube-proxy.conf",
				keyDir + "/" + certProxy + ".crt"}},
	}...)
	if p.ingress {
		list = append(list, p.haproxy())
	}
	return list
}

func (p plan) unitNames() (names []string) {
	for _, u := range p.units() {
		names = append(names, u.Name)
	}
	return names
}

func pair(name string) []string { return []string{name + ".crt", name + ".key"} }

// apiserver returns the API server's unit. Its store runs in roost-control.service, and it cannot shut down cleanly
// without it, so it stops first.
func (p plan) apiserver() component.Unit {
	keys := append([]string{clusterCA + ".crt", proxyCA + ".crt", nodeCA + ".crt", storeCA + ".crt", accountKey,
		encryptionFile}, pair(certServer)...)
	keys = append(append(append(keys, pair(certToKubelet)...), pair(certToStore)...), pair(certFront)...)
	keys = append(keys, auditFile, admissionFile)
	more := []string{"--audit-policy-file=%d/" + auditFile, "--audit-log-path=-",
		"--admission-control-config-file=%d/" + admissionFile}
	if p.spec.OIDC != nil {
		keys = append(keys, authenticationFile)
		more = append(more, "--authentication-config=%d/"+authenticationFile)
	}
	return p.withEgress(component.Unit{
		Name: "kube-apiserver.service", Description: "Kubernetes API server", Credentials: credentials(keys...),
		Head: []string{"After=roost-control.service " + proxyUnit, "StartLimitIntervalSec=0"},
		Program: append([]string{
			"/usr/bin/kube-apiserver", fmt.Sprintf("--secure-port=%d", apiPort), "--advertise-address=" + p.address,
			"--tls-cert-file=%d/" + certServer + ".crt", "--tls-private-key-file=%d/" + certServer + ".key",
			"--client-ca-file=%d/" + clusterCA + ".crt",
			"--authorization-mode=Node,RBAC", "--enable-admission-plugins=NodeRestriction", "--anonymous-auth=false",
			"--allow-privileged=true", "--profiling=false",
			// The proxies notice a shutdown before the port closes, and the local one takes over the site's addresses.
			"--shutdown-delay-duration=2s", "--permit-port-sharing=true",
			"--shutdown-watch-termination-grace-period=2s", // otherwise open watches delay each stop by a minute
			fmt.Sprintf("--etcd-servers=https://127.0.0.1:%d", StorePort), "--etcd-prefix=" +
				strings.TrimSuffix(StorePrefix, "/"),
			"--etcd-cafile=%d/" + storeCA + ".crt", "--etcd-certfile=%d/" + certToStore + ".crt",
			"--etcd-keyfile=%d/" + certToStore + ".key",
			// The site's store compacts itself. With 0, the API server would not watch for that either.
			"--etcd-compaction-interval=876000h",
			"--encryption-provider-config=%d/" + encryptionFile,
			"--kubelet-certificate-authority=%d/" + nodeCA + ".crt", "--kubelet-client-certificate=%d/" +
				certToKubelet + ".crt",
			"--kubelet-client-key=%d/" + certToKubelet + ".key", "--kubelet-preferred-address-types=InternalIP",
			"--requestheader-client-ca-file=%d/" + proxyCA + ".crt",
			"--requestheader-allowed-names=" + metrics.ClientName,
			"--requestheader-username-headers=X-Remote-User", "--requestheader-group-headers=X-Remote-Group",
			"--requestheader-extra-headers-prefix=X-Remote-Extra-",
			"--proxy-client-cert-file=%d/" + certFront + ".crt", "--proxy-client-key-file=%d/" + certFront + ".key",
			"--service-account-issuer=https://kubernetes.default.svc." + p.spec.Domain,
			"--service-account-key-file=%d/" + accountKey, "--service-account-signing-key-file=%d/" + accountKey,
			"--service-cluster-ip-range=" + p.spec.Services,
		}, more...),
		Lines: append([]string{"Type=notify", "TimeoutStartSec=10min"}, controlLines()...),
	})
}

// nodeGracePeriod returns how long a node may miss its heartbeats before services stop using its pods. They must do so
// within a minute. If the lost host led the controller managers, the next one first waits up to 17 s for the lease, and
// then restarts the period. 25 s still allow a kubelet, which renews every 10 s, two timeouts of 5 s.
//
// Unless the host is fenced, pods are replaced only after the default toleration of five minutes.
func (p plan) nodeGracePeriod() string {
	if p.elect {
		return "25s"
	}
	return "40s" // kubelets may be waiting for the only API server to restart
}

func (p plan) controllerManager() component.Unit {
	return component.Unit{
		Name: "kube-controller-manager.service", Description: "Kubernetes controllers",
		Head: []string{"After=kube-apiserver.service", "StartLimitIntervalSec=0"},
		Credentials: credentials(append([]string{clusterCA + ".crt", accountKey, "controller-manager.conf"},
			pair(certController)...)...),
		Program: []string{
			"/usr/bin/kube-controller-manager", "--kubeconfig=%d/controller-manager.conf",
			"--authentication-kubeconfig=%d/controller-manager.conf",
			"--authorization-kubeconfig=%d/controller-manager.conf", "--bind-address=" + p.metricsAddress(),
			"--profiling=false",
			"--use-service-account-credentials=true",
			"--root-ca-file=%d/" + clusterCA + ".crt", "--service-account-private-key-file=%d/" + accountKey,
			"--allocate-node-cidrs=true", "--cluster-cidr=" + p.spec.Pods, "--node-cidr-mask-size=24",
			"--service-cluster-ip-range=" + p.spec.Services,
			"--node-monitor-period=2s", "--node-monitor-grace-period=" + p.nodeGracePeriod(),
			fmt.Sprintf("--leader-elect=%v", p.elect),
		},
		Lines: controlLines(),
	}
}

func (p plan) scheduler() component.Unit {
	return component.Unit{
		Name: "kube-scheduler.service", Description: "Kubernetes scheduler",
		Head:        []string{"After=kube-apiserver.service", "StartLimitIntervalSec=0"},
		Credentials: credentials(append([]string{clusterCA + ".crt", "scheduler.conf"}, pair(certScheduler)...)...),
		Program: []string{
			"/usr/bin/kube-scheduler", "--kubeconfig=%d/scheduler.conf",
			"--authentication-kubeconfig=%d/scheduler.conf",
			"--authorization-kubeconfig=%d/scheduler.conf", "--bind-address=" + p.metricsAddress(), "--profiling=false",
			fmt.Sprintf("--leader-elect=%v", p.elect),
		},
		Lines: controlLines(),
	}
}

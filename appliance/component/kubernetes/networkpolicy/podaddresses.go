package networkpolicy

import (
	"encoding/json"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// resultsDir is the container runtime's cache of CNI results for the pods of this node (libcni, cacheAdd). A pod's
// address appears there before any of its containers starts, and a second or more before it appears in the API.
const resultsDir = "var/lib/cni/results"

const maxResult = 4 << 20 // bytes of a file in resultsDir

// lease is the address of a pod, and the time of its assignment.
type lease struct {
	address string
	since   time.Time
}

// leases returns the addresses of this node's pods by namespace/name. A restarted pod may have two records; the newer
// one wins. Unreadable records are skipped: the API provides the address later.
func leases(dir string) map[string]string {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil
	}
	newest := map[string]lease{}
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil || !info.Mode().IsRegular() || info.Size() > maxResult {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			continue
		}
		pod, address := parseLease(text)
		if pod != "" && !newest[pod].since.After(info.ModTime()) {
			newest[pod] = lease{address, info.ModTime()}
		}
	}
	out := make(map[string]string, len(newest))
	for pod, l := range newest {
		out[pod] = l.address
	}
	return out
}

// parseLease parses a libcni record. pod is empty unless the record belongs to a pod with an IPv4 address.
func parseLease(text []byte) (pod, address string) {
	var record struct {
		Network string      `json:"networkName"`
		Args    [][2]string `json:"cniArgs"`
		Result  struct {
			IPs []struct {
				Address string `json:"address"`
			} `json:"ips"`
		} `json:"result"`
	}
	if json.Unmarshal(text, &record) != nil || record.Network != NetworkName {
		return "", ""
	}
	args := map[string]string{}
	for _, pair := range record.Args {
		args[pair[0]] = pair[1]
	}
	i := slices.IndexFunc(record.Result.IPs, func(ip struct {
		Address string `json:"address"`
	}) bool {
		prefix, err := netip.ParsePrefix(ip.Address)
		return err == nil && prefix.Addr().Is4()
	})
	if i < 0 || args["K8S_POD_NAMESPACE"] == "" || args["K8S_POD_NAME"] == "" {
		return "", ""
	}
	address, _, _ = strings.Cut(record.Result.IPs[i].Address, "/")
	return args["K8S_POD_NAMESPACE"] + "/" + args["K8S_POD_NAME"], address
}

// locate sets the addresses of this node's pods from the CNI results. These override the API, which still has the old
// addresses after a restart of the host. It reports whether a starting pod has no address yet.
func (w snapshot) locate(assigned map[string]string) (waiting bool) {
	taken := map[string]bool{}
	for _, address := range assigned {
		taken[address] = true
	}
	for key, p := range w.pods {
		if p.Spec.NodeName != w.node || p.Spec.HostNetwork || p.Status.Phase == "Succeeded" ||
			p.Status.Phase == "Failed" {
			continue
		}
		if address, ok := assigned[key]; ok {
			p.Status.PodIP = address
		} else if taken[p.Status.PodIP] {
			p.Status.PodIP = ""
		}
		waiting = waiting || p.Status.PodIP == ""
		w.pods[key] = p
	}
	return waiting
}

// NetworkName is the CNI name of the pod network.
const NetworkName = "roost"

package hypervisor

import (
	"cmp"
	"context"
	"encoding/xml"
	"log/slog"
	"maps"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/gophercloud/gophercloud/v2"

	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/spec"
	"roost/images/sleep"
)

// Neutron does not know the addresses of a port on a network with its own DHCP server. The hypervisor reads them from
// the guest agent, or else from cloud-init's table in the serial log, and keeps them in the tags of the port.

const (
	addressPoll    = 5 * time.Second // interval for a guest that has started recently, and has no address yet
	addressRefresh = time.Minute
)

// addressSource is the part of a domain's state in libvirt that leads to its addresses.
type addressSource struct {
	ID   string `xml:"domain>uuid"`
	NICs []struct {
		MAC string `xml:"address,attr"`
	} `xml:"domain>devices>interface>mac"`
	Channels []struct {
		Name  string `xml:"name,attr"`
		State string `xml:"state,attr"`
	} `xml:"domain>devices>channel>target"`
}

// watchedGuest is what is known of the addresses of one running VM.
type watchedGuest struct {
	started, checked time.Time
	macs             string              // MAC addresses of its NICs when ports was read
	ports            map[string]string   // IDs of its ports without addresses, by MAC address
	published        map[string][]string // addresses by MAC address
}

// PublishAddresses keeps the addresses of this host's guests in their ports, until ctx ends. config may return nil.
func (a *Agent) PublishAddresses(ctx context.Context, config func() *spec.Config, log *slog.Logger) error {
	watched := map[string]*watchedGuest{}
	for sleep.For(ctx, addressPoll) {
		files, _ := filepath.Glob(filepath.Join("/", a.Root, guestsDir, "*.xml")) // the pattern is well-formed
		maps.DeleteFunc(watched, func(file string, _ *watchedGuest) bool { return !slices.Contains(files, file) })
		for _, file := range files {
			g := cmp.Or(watched[file], &watchedGuest{started: a.Now()})
			c := config()
			now := a.Now()
			watched[file] = g
			waiting := len(g.published) < len(g.ports) && now.Sub(g.started) < 10*time.Minute
			if c == nil || c.OpenStack == nil || !waiting && now.Sub(g.checked).Abs() < addressRefresh {
				continue
			}
			g.checked = now
			logIn := func(ctx context.Context) (*nova.Client, error) {
				_, client, err := a.logIn(ctx, c)
				return client, err
			}
			if err := a.publishAddresses(ctx, file, g, logIn); err != nil {
				log.Debug("cannot publish the addresses of a VM", "state", file, "error", err)
			}
		}
	}
	return nil
}

// publishAddresses calls neutron only if the NICs of a guest or their addresses have changed.
func (a *Agent) publishAddresses(
	ctx context.Context, file string, g *watchedGuest, logIn func(context.Context) (*nova.Client, error),
) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	var source addressSource
	text, err := os.ReadFile(file)
	if err == nil {
		err = xml.Unmarshal(text, &source)
	}
	if err != nil {
		return err
	}
	macs := ""
	for _, nic := range source.NICs {
		macs += nic.MAC
	}
	var found map[string][]string
	if macs != g.macs || len(g.ports) > 0 {
		found = a.readAddresses(ctx, &source)
	}
	unknown := func(mac string, _ []string) bool { return macs == g.macs && g.ports[mac] == "" }
	maps.DeleteFunc(found, unknown)
	if macs == g.macs && (len(found) == 0 || reflect.DeepEqual(found, g.published)) {
		return nil
	}
	c, err := logIn(ctx)
	if err != nil {
		return err
	}
	ports, err := tagPorts(ctx, c, source.ID, found)
	if err == nil {
		g.macs = macs
		g.ports = ports
		g.published = found
		maps.DeleteFunc(g.published, unknown)
	}
	return err
}

// tagPorts adds addresses to the ports of a VM that have none in neutron, and returns those ports by MAC address.
func tagPorts(
	ctx context.Context, c *nova.Client, vm string, addresses map[string][]string,
) (map[string]string, error) {
	var page struct {
		Ports []struct {
			ID    string
			MAC   string     `json:"mac_address"`
			Fixed []struct{} `json:"fixed_ips"`
			Tags  []string
		}
	}
	client := c.Service("network")
	ports := map[string]string{}
	_, err := client.Get(ctx, client.ServiceURL("ports")+"?device_id="+vm, &page, nil)
	for _, p := range page.Ports {
		if len(p.Fixed) > 0 {
			continue
		}
		ports[p.MAC] = p.ID
		if len(addresses[p.MAC]) == 0 ||
			slices.Equal(addresses[p.MAC], openstack.GuestAddresses(p.Tags)) {
			continue
		}
		tags := slices.DeleteFunc(p.Tags, func(tag string) bool { return strings.HasPrefix(tag, openstack.AddressTag) })
		for _, address := range addresses[p.MAC] {
			tags = append(tags, openstack.AddressTag+address)
		}
		_, failed := client.Put(ctx, client.ServiceURL("ports", p.ID, "tags"), nova.Object{"tags": tags}, nil,
			&gophercloud.RequestOpts{OkCodes: []int{http.StatusOK}})
		err = cmp.Or(err, failed)
	}
	return ports, err
}

// readAddresses returns the addresses that a guest reports, by MAC address.
func (a *Agent) readAddresses(ctx context.Context, source *addressSource) map[string][]string {
	var found map[string][]string
	hasAgent := false
	for _, channel := range source.Channels {
		hasAgent = hasAgent || channel.Name == "org.qemu.guest_agent.0" && channel.State == "connected"
	}
	if hasAgent {
		// Unlike qemu-agent-command, this does not taint the domain.
		out, _ := a.Machine.Run(ctx, nil, "virsh", "--connect", "qemu:///system", "--quiet", "domifaddr", source.ID,
			"--source", "agent", "--full") // a guest that does not respond keeps its last addresses
		found = parseAddresses(string(out), "")
	} else {
		out, _ := os.ReadFile(filepath.Join("/", a.Root, instancesDir, source.ID, "console.log")) // likewise
		text := string(out)
		found = parseAddresses(text[max(0, strings.LastIndex(text, "Net device info")):], "ci-info: ")
	}
	for mac, texts := range found {
		found[mac] = openstack.UsableAddresses(texts)
		if len(found[mac]) == 0 {
			delete(found, mac)
		}
	}
	return found
}

// parseAddresses reads the lines with a marker of a table by virsh or cloud-init. It returns the first address in each
// line, by the MAC address in that line.
func parseAddresses(table, marker string) map[string][]string {
	found := map[string][]string{}
	for line := range strings.Lines(table) {
		_, row, ok := strings.Cut(line, marker)
		var mac, address string
		for _, field := range strings.Fields(row) {
			field, _, _ = strings.Cut(field, "/")
			if _, err := netip.ParseAddr(field); err == nil {
				address = cmp.Or(address, field)
			} else if len(field) == len("00:00:00:00:00:00") && strings.Count(field, ":") == 5 {
				mac = strings.ToLower(field)
			}
		}
		if ok && mac != "" && address != "" {
			found[mac] = append(found[mac], address)
		}
	}
	return found
}

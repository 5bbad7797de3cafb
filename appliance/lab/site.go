package lab

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/vishvananda/netlink"

	"roost/appliance/lab/uplink"
	"roost/images/subprocess"
)

// Addresses of a lab that has sites. Public ones are from the ranges for documentation, because hosts bypass their
// proxy for private ones.
const (
	PublicAddress = "198.51.100.1"    // address of the lab itself, which its sites can reach
	ProxyAddress  = Gateway + ":3128" // address in the network of a site that has a proxy

	sitePrefix = "203.0.113." // prefix of the address that NAT gives a site
	uplinkName = "roost-lab-uplink"
	upstream   = "upstream" // symlink in a site's directory to that of its lab
)

// Uplink is the connection of a site.
type Uplink struct {
	uplink.Line
	Proxy uplink.Proxy // the only way out for machines, if it is set
}

// AddSite creates another lab behind a router with NAT. Its machines can reach [PublicAddress] through [Gateway], and
// nothing can reach in. It has the name of this lab and the number n, and is removed with this lab.
func (l *Lab) AddSite(ctx context.Context, n int, u Uplink) (*Lab, error) {
	return l.addLab(ctx, n, func(site *Lab) error { return site.connect(l, fmt.Sprint(sitePrefix, n), u) })
}

// AddOutside is the reverse of [Lab.AddSite], for a lab that runs already: it puts this lab behind NAT, and returns a
// new one that has [PublicAddress]. That is removed with this lab.
func (l *Lab) AddOutside(ctx context.Context) (*Lab, error) {
	return l.addLab(ctx, 0, func(outside *Lab) error { return l.connect(outside, sitePrefix+"1", Uplink{}) })
}

// addLab creates a lab that belongs to this one, and connects the two.
func (l *Lab) addLab(ctx context.Context, n int, connect func(*Lab) error) (*Lab, error) {
	name := fmt.Sprint(l.name, n)
	config := Config{Name: name, Dir: filepath.Join(filepath.Dir(l.dir), name), SecureBoot: l.SecureBoot}
	if exists(config.Dir) {
		return nil, fmt.Errorf("cannot create lab %s: it exists; remove it with roost lab --name %[1]s down", name)
	}
	other, err := Up(ctx, config)
	if err != nil {
		return nil, err
	}
	if err = os.Symlink(l.dir, other.Path(upstream)); err == nil {
		err = connect(other)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot connect lab %s: %w", name, err)
	}
	return other, nil
}

// Sites returns the labs that [Lab.AddSite] has created, by name.
func (l *Lab) Sites() (sites []*Lab) {
	entries, _ := os.ReadDir(filepath.Dir(l.dir)) // without the directory, there are none
	for _, e := range entries {
		dir := filepath.Join(filepath.Dir(l.dir), e.Name())
		if target, _ := os.Readlink(filepath.Join(dir, upstream)); target != l.dir {
			continue
		}
		if site, err := configure(Config{Name: e.Name(), Dir: dir}); err == nil {
			sites = append(sites, site)
		}
	}
	return sites
}

// connect starts the process that relays packets between a TUN device in each of the two networks.
func (l *Lab) connect(outside *Lab, address string, u Uplink) error {
	far, err := outside.network.tun(l.name, PublicAddress, address)
	if err != nil {
		return err
	}
	defer far.Close()
	near, err := l.network.tun("uplink", address, PublicAddress)
	if err != nil {
		return err
	}
	defer near.Close()
	if err := l.Do(func() error { return enableNAT(u.Proxy == "") }); err != nil {
		return err
	}
	text, _ := json.Marshal(u) // strings and numbers always marshal
	cmd := exec.Command("/proc/self/exe")
	cmd.Args = []string{uplinkName, string(text), l.dir}
	cmd.ExtraFiles = []*os.File{near, far}
	return l.Spawn("uplink", cmd)
}

// tun creates a point-to-point device, which exists while its file is open.
func (n network) tun(name, address, peer string) (*os.File, error) {
	host := func(ip string) *net.IPNet { return netlink.NewIPNet(net.ParseIP(ip).To4()) }
	device := &netlink.Tuntap{LinkAttrs: netlink.LinkAttrs{Name: name}, Mode: netlink.TUNTAP_MODE_TUN,
		Flags: netlink.TUNTAP_NO_PI, NonPersist: true, Queues: 1}
	err := n.do(func() error {
		if err := netlink.LinkAdd(device); err != nil {
			return err
		}
		if err := netlink.AddrAdd(device, &netlink.Addr{IPNet: host(address), Peer: host(peer)}); err != nil {
			return err
		}
		return linkUp(name)
	})
	if err != nil {
		return nil, fmt.Errorf("cannot create TUN device %s: %v", name, err)
	}
	return device.Fds[0], nil
}

// enableNAT makes this thread's network a router that accepts only replies on its uplink. Unless direct is set, it
// forwards nothing there.
func enableNAT(direct bool) error {
	const rules = `table ip uplink {
		chain inbound { type filter hook prerouting priority 0; iifname "uplink" ct state new,invalid drop; }
		chain outbound { type filter hook forward priority 0; oifname "uplink" %s; }
		chain source { type nat hook postrouting priority 100; oifname "uplink" masquerade; }
	}`
	cmd := exec.Command("nft", "-f", "-")
	cmd.Stdin = strings.NewReader(fmt.Sprintf(rules+"\n", map[bool]string{true: "accept", false: "reject"}[direct]))
	if err := subprocess.Run(cmd); err != nil {
		return fmt.Errorf("cannot set up NAT, which needs Debian's package nftables: %v", err)
	}
	return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0)
}

// serveUplink is the process of a site's uplink and proxy.
func serveUplink(config string, near, far *os.File) error {
	var u Uplink
	if err := json.Unmarshal([]byte(config), &u); err != nil {
		return err
	}
	failed := make(chan error, 3)
	if u.Proxy != "" {
		listener, err := net.Listen("tcp", ProxyAddress)
		if err != nil {
			return err
		}
		go func() { failed <- u.Proxy.Serve(listener, slog.New(slog.NewTextHandler(os.Stderr, nil))) }()
	}
	go func() { failed <- u.Relay(far, near) }()
	go func() { failed <- u.Relay(near, far) }()
	return <-failed
}

// ConfigDir is the subdirectory with the keys, the login and the contexts of a lab that has a hub.
const ConfigDir = "config"

// HasConfig reports whether the lab or its upstream lab has a [ConfigDir].
func (l *Lab) HasConfig() bool {
	return exists(l.Path(ConfigDir)) || exists(l.Path(upstream, ConfigDir))
}

// Environ returns the environment for commands in the lab. If it or its upstream lab has a [ConfigDir], that replaces
// the user's, whose own fleet is therefore not affected.
func (l *Lab) Environ() []string {
	for _, dir := range []string{l.Path(ConfigDir), l.Path(upstream, ConfigDir)} {
		if exists(dir) {
			return append(os.Environ(), "XDG_CONFIG_HOME="+dir, "NO_PROXY=*", "ROOST_SITE=", "ROOST_HUB_DATABASE=")
		}
	}
	return os.Environ()
}

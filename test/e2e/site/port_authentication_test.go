package site

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
	"roost/test/scenario"
)

const portPassword = `correct "horse" #1`

// authenticator is the worker's switch port. hostapd authenticates it, and the lab's bridge drops its traffic after a
// failure. Until the first one the port is open, as with MAC authentication bypass.
type authenticator struct {
	*site
	stop      func()
	successes atomic.Int32
}

// portAuthenticationSteps leave the worker as they find it: without a section network, on an open port.
func (s *site) portAuthenticationSteps() {
	s.T.Helper()
	a := &authenticator{site: s}
	s.Step("802.1X: the worker authenticates with a password", a.usePassword)
	s.Step("802.1X: a wrong password closes the port, and is rolled back", a.useWrongPassword)
	s.Step("802.1X: the port of a bridge authenticates with a certificate", a.useCertificate)
	s.Step("802.1X: the worker boots on a closed port", a.boot)
	s.Step("802.1X: without auth, no supplicant and no secret remain", a.remove)
}

// setPort opens or closes the port. A locked port of a bridge passes EAPOL, and otherwise only known addresses.
func (a *authenticator) setPort(open bool) error {
	flags := map[bool]string{true: "locked off learning on", false: "locked on learning off fdb_flush"}[open]
	return a.Run(exec.Command("ip", strings.Fields("link set "+a.Worker.Port()+" type bridge_slave "+flags)...))
}

// start runs hostapd, which sends its frames to the NIC's own address.
func (a *authenticator) start() error {
	users := fmt.Sprintf("\"host\" PEAP\n\"host\" MSCHAPV2 %x [2]\n\"certified\" TLS\n", portPassword)
	config := fmt.Sprintf("interface=%s\ndriver=wired\nieee8021x=1\neap_server=1\neap_user_file=eap-users\n"+
		"ca_cert=nic.crt\nserver_cert=radius.crt\nprivate_key=radius.key\n", a.Worker.Port())
	root := scenario.Programs(a.T, "8021x")
	cmd := exec.Command(root+"/usr/sbin/hostapd", "hostapd.conf")
	cmd.Env = []string{"LD_LIBRARY_PATH=" + root + "/usr/lib/x86_64-linux-gnu:" + root + "/lib/x86_64-linux-gnu"}
	cmd.Dir = a.Path()
	cmd.Stderr = a.Out
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := os.WriteFile(a.Path("eap-users"), []byte(users), 0o600); err != nil {
		return err
	}
	if err := os.WriteFile(a.Path("hostapd.conf"), []byte(config), 0o600); err != nil {
		return err
	}
	if err := a.Lab.Start(cmd); err != nil {
		return err
	}
	var events sync.WaitGroup
	events.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			fmt.Fprintln(a.Out, "      hostapd:", lines.Text())
			succeeded := strings.Contains(lines.Text(), "CTRL-EVENT-EAP-SUCCESS")
			if !succeeded && !strings.Contains(lines.Text(), "CTRL-EVENT-EAP-FAILURE") {
				continue
			}
			if err := a.setPort(succeeded); err != nil {
				a.T.Errorf("cannot open or close the port: %v", err)
			} else if succeeded {
				a.successes.Add(1)
			}
		}
	})
	a.stop = sync.OnceFunc(func() { cmd.Process.Kill(); events.Wait(); cmd.Wait() })
	a.T.Cleanup(a.stop)
	return nil
}

// awaitAuthenticated waits for a confirmed network whose NIC is authenticated.
func (a *authenticator) awaitAuthenticated(ctx context.Context) error {
	if err := a.awaitLinks(ctx, "worker-0"); err != nil {
		return err
	}
	var links []api.LinkStatus
	err := a.Query(ctx, &links, "host", "links", "worker-0")
	if err == nil && (links[0].Actual.Auth != api.AuthSucceeded || a.successes.Load() == 0) {
		return fmt.Errorf("%s is %s after %d authentications", links[0].Name, links[0].Actual, a.successes.Load())
	}
	return err
}

func (a *authenticator) read(name string) string {
	text, _ := os.ReadFile(a.Path(name)) // the site refuses, or the trial fails
	return string(text)
}

func (a *authenticator) usePassword(ctx context.Context) error {
	for _, name := range []string{"radius", "nic"} {
		if err := e2e.Tool(ctx, "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "90",
			"-subj", "/CN="+name, "-keyout", a.Path(name+".key"), "-out", a.Path(name+".crt")); err != nil {
			return err
		}
	}
	if err := a.start(); err != nil {
		return err
	}
	auth := &spec.Auth{
		KeyManagement: "802.1x", Method: "peap", Identity: "host", Password: portPassword, CA: a.read("radius.crt"),
	}
	if err := a.ChangeHost(ctx, "worker-0", func(c *spec.Config) {
		c.Network = &spec.Network{Ethernets: map[string]spec.Ethernet{
			"eth0": {Auth: auth, LinkSettings: spec.LinkSettings{DHCP4: true}},
		}}
	}); err != nil {
		return err
	}
	return a.awaitAuthenticated(ctx)
}

func (a *authenticator) useWrongPassword(ctx context.Context) error {
	a.AllowIdle(5 * time.Minute)
	if err := a.ChangeHost(ctx, "worker-0", func(c *spec.Config) {
		c.Network.Ethernets["eth0"].Auth.Password = "wrong"
	}); err != nil {
		return err
	}
	cutOff := func() error { return a.Script(ctx, a.Worker, "! ping -c 2 -W 1 "+lab.Gateway) }
	if err := a.Eventually(ctx, cutOff); err != nil {
		return err
	}
	_, err := a.AwaitHost(ctx, "worker-0", func(h *api.Host) error {
		if !strings.Contains(h.ConfigError, "was rolled back: 802.1X authentication of eth0 failed") {
			return fmt.Errorf("it is %s: %q", h.Availability, h.Reason)
		}
		return nil
	})
	return err
}

func (a *authenticator) useCertificate(ctx context.Context) error {
	auth := &spec.Auth{
		KeyManagement: "802.1x", Method: "tls", Identity: "certified", CA: a.read("radius.crt"),
		Certificate: a.read("nic.crt"), Key: a.read("nic.key"),
	}
	a.successes.Store(0)
	if err := a.ChangeHost(ctx, "worker-0", func(c *spec.Config) {
		c.Network = &spec.Network{
			Ethernets: map[string]spec.Ethernet{"eth0": {Auth: auth}},
			Bridges: map[string]spec.Bridge{"br0": {
				Interfaces: []string{"eth0"}, LinkSettings: spec.LinkSettings{DHCP4: true, MAC: a.Worker.MAC()},
			}},
		}
	}); err != nil {
		return err
	}
	return a.awaitAuthenticated(ctx)
}

// boot cuts the power. The machine gets a new port, which is closed long before its daemon starts.
func (a *authenticator) boot(ctx context.Context) error {
	a.stop()
	a.successes.Store(0)
	if err := a.Worker.PowerOff(); err != nil {
		return err
	}
	start := time.Now()
	if err := a.Worker.PowerOn(ctx); err != nil {
		return err
	}
	if err := a.Eventually(ctx, func() error { return a.setPort(false) }); err != nil {
		return err
	}
	if err := a.start(); err != nil {
		return err
	}
	if err := a.AwaitReport(ctx, "worker-0", start); err != nil {
		return err
	}
	return a.Eventually(ctx, func() error { return a.awaitAuthenticated(ctx) })
}

func (a *authenticator) remove(ctx context.Context) error {
	a.stop()
	if err := a.ChangeHost(ctx, "worker-0", func(c *spec.Config) { c.Network = &spec.Network{} }); err != nil {
		return err
	}
	if err := a.AwaitMoved(ctx); err != nil {
		return err
	}
	return a.Script(ctx, a.Worker, `test -z "$(ls /run/roost/8021x; nft list tables netdev
		systemctl list-units --plain --no-legend 'roost-8021x-*')"`)
}

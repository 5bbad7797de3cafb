package site

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
)

const (
	hubAddress      = lab.PublicAddress + ":8443"
	balancerAddress = lab.PublicAddress + ":9443"
	idleTimeout     = 50 * time.Second // of Debian's HAProxy
)

// makeMistakes has the steps that would each cost a visit without a guard. All others fit into the ten minutes of the
// trial at site proxied.
func (f *fleet) makeMistakes() {
	var b balancer
	f.Step("the hub moves behind a load balancer, and not to a mistyped URL", func(ctx context.Context) error {
		if err := b.start(ctx, f); err != nil {
			return err
		}
		const typo = lab.PublicAddress + ":9434"
		if err := f.Roost(ctx, f.charter(hubAddress, typo)...); err != nil {
			return err
		}
		if err := f.Refused(ctx, []string{"keep a present URL"}, f.charter(typo)...); err != nil {
			return err
		}
		return f.moveHub(ctx, hubAddress, balancerAddress)
	})
	f.Step("a site gets a mistyped proxy", func(ctx context.Context) error {
		return f.Roost(ctx, "site", "config", "set", "proxy.url=http://"+lab.Gateway+":3182", "--site", "hub:proxied")
	})
	f.Step("a restore drill leaves the running site alone", f.restoreDrill)
	f.Step("a revert stops a campaign at its canary", f.revert)
	f.Step("a site keeps reach and people, and returns after its removal", f.removeAndReadmit)
	f.Step("the site undoes the mistyped proxy", f.awaitUndo)
	f.Step("idle links have survived the load balancer, and the hub moves back", func(ctx context.Context) error {
		if err := f.moveHub(ctx, balancerAddress, hubAddress); err != nil {
			return err
		}
		b.stop() // so each site needs a new connection
		err := eachSite(func(name string) error { return f.awaitReach(ctx, name) })
		if cuts, lasted := b.cuts.Load(), b.lasted.Load(); cuts > 0 || !lasted {
			return fmt.Errorf("the load balancer has cut %d idle connections, and one has lasted: %v", cuts, lasted)
		}
		return err
	})
}

// charter returns the command that sets the URLs of the hub.
func (f *fleet) charter(addresses ...string) []string {
	return []string{
		"hub", "charter", "--yes", "--fleet-key", f.Lab.Path("fleet.key"),
		"--url", "https://" + strings.Join(addresses, ",https://"),
	}
}

// moveHub repeats each command of a move until the sites have the charter before it.
func (f *fleet) moveHub(ctx context.Context, from, to string) error {
	for _, command := range [][]string{f.charter(from, to), f.charter(to)} {
		if err := f.Poll(ctx, 3*time.Second, func() error { return f.Roost(ctx, command...) }); err != nil {
			return err
		}
	}
	return eachSite(func(name string) error { // a site dials again with each charter
		return f.Poll(ctx, 2*time.Second, func() error {
			var m api.FleetMembership
			err := f.Query(ctx, &m, "site", "membership", "--site", "hub:"+name)
			if err == nil && bytes.Contains(m.Documents.Charter.Document, []byte(from)) {
				err = errors.New("it has an earlier charter")
			}
			return err
		})
	})
}

func (f *fleet) awaitReach(ctx context.Context, name string) error {
	return f.Poll(ctx, 2*time.Second, func() error {
		return f.Query(ctx, new(any), "host", "list", "--site", "hub:"+name)
	})
}

// restoreDrill restores the hub's backup of site direct on a spare in a fourth network, which also reaches the hub.
func (f *fleet) restoreDrill(ctx context.Context) error {
	home := f.Lab.Sites()[0]
	backup := f.Path("direct.backup")
	err := f.Poll(ctx, 2*time.Second, func() error {
		var stored []api.FleetBackup
		if err := f.Query(ctx, &stored, "fleet", "backups", "direct"); err != nil || len(stored) == 0 {
			return errors.Join(errors.New("the hub has no backup yet"), err)
		}
		return f.Roost(ctx, "fleet", "backups", "direct", "--file", backup)
	})
	live, noMachine := home.Machine("c1")
	text, noFile := os.ReadFile(home.Path("site", "site.yaml"))
	if err := errors.Join(err, noMachine, noFile); err != nil {
		return err
	}
	office, err := f.Lab.AddSite(ctx, len(realSites)+1, lab.Uplink{})
	if err != nil {
		return err
	}
	spare, err := office.Add(lab.Spec{Name: "spare", Kind: lab.Container, Root: live.Root})
	if err != nil {
		return err
	}
	file := strings.ReplaceAll(string(text), live.MAC(), spare.MAC())
	if err := os.WriteFile(office.Path("site.yaml"), []byte(file), 0o600); err != nil {
		return err
	}
	if err := spare.PowerOn(ctx); err != nil {
		return err
	}
	restore := []string{
		"pxe", "serve", "--depot", f.Depot("1"), "--release", f.Digest("1"), "--seed", office.Path("site.yaml"),
		"--root-key", home.Path("site", "root.key"), "--restore", backup,
	}
	takeOver := f.roostIn(ctx, office, append(restore, "--old-host-is-off")...)
	if err := f.Refusal(takeOver, "connected to the hub as direct"); err != nil {
		return err
	}
	if err := f.roostIn(ctx, office, append(restore, "--drill")...); err != nil { // it ends when the copy runs
		return err
	}
	err = f.Poll(ctx, 2*time.Second, func() error {
		return f.Refusal(f.roostIn(ctx, office, "site", "membership", "--site", "direct"), "not in a fleet")
	})
	if err != nil {
		return err
	}
	var listed api.FleetSite
	if err := f.Query(ctx, &listed, "fleet", "show", "direct"); err != nil || len(listed.Retired) > 0 {
		return errors.Join(fmt.Errorf("the hub refuses the controllers %v", listed.Retired), err)
	}
	if err := office.Down(); err != nil {
		return err
	}
	return f.awaitReach(ctx, "direct")
}

// roostIn runs roost in the network of a site. Its error has the output.
func (f *fleet) roostIn(ctx context.Context, l *lab.Lab, args ...string) error {
	var out bytes.Buffer
	cmd := f.Command(ctx, args...)
	cmd.Stdout = &out
	cmd.Stderr = &out
	err := l.Start(cmd)
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		return fmt.Errorf("roost %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(out.Bytes()))
	}
	return nil
}

// revert takes a download rate back while site direct, as the only canary, has it on trial.
func (f *fleet) revert(ctx context.Context) error {
	apply := func(text, soak string) error {
		dir := f.Path("fleet")
		err := os.MkdirAll(dir, 0o700)
		if err != nil {
			return err
		}
		if err := os.WriteFile(dir+"/fleet.yaml", []byte(text), 0o600); err != nil {
			return err
		}
		return f.Roost(ctx, "fleet", "apply", dir, "--yes", "--select", "name!=proxied", "--soak", soak)
	}
	// await waits until a site has a rate or not, and returns the revision of its configuration.
	await := func(name string, limited bool) (revision int64, err error) {
		err = f.Poll(ctx, 2*time.Second, func() error {
			var c spec.SiteConfig
			err := f.Query(ctx, &c, "site", "config", "--site", "hub:"+name)
			revision = c.Revision
			if err == nil && (c.Updates != nil && c.Updates.Rate != "") != limited {
				err = fmt.Errorf("site %s has the section updates %+v", name, c.Updates)
			}
			return err
		})
		return revision, err
	}
	f.AllowIdle(5 * time.Minute) // two trials
	before, err := await("inspected", false)
	if err != nil {
		return err
	}
	if err := f.Roost(ctx, "fleet", "label", "inspected", "canary-"); err != nil {
		return err
	}
	if err := apply("updates: {rate: 1Mbit}\n", "1h"); err != nil {
		return err
	}
	var bad, correction api.Campaign
	_, err = await("direct", true)
	if err != nil {
		return err
	}
	if err := f.Query(ctx, &bad, "campaign", "status"); err != nil {
		return err
	}
	if err := apply("updates: null\n", "1s"); err != nil {
		return err
	}
	err = f.Poll(ctx, 2*time.Second, func() error {
		if err := f.Query(ctx, &correction, "campaign", "status"); err != nil || correction.State != api.Running {
			return err
		}
		return errors.New("the correction is running")
	})
	if err != nil {
		return err
	}
	if err := f.Query(ctx, &bad, "campaign", "status", bad.ID); err != nil {
		return err
	}
	if bad.State != api.Aborted || correction.State != api.Done {
		return fmt.Errorf("the campaign is %s, the correction %s: %s", bad.State, correction.State,
			correction.Reason)
	}
	if after, err := await("inspected", false); err != nil || after != before {
		return errors.Join(fmt.Errorf("site inspected has gone from revision %d to %d", before, after), err)
	}
	_, err = await("direct", false)
	if err != nil {
		return err
	}
	return f.Roost(ctx, "fleet", "label", "inspected", "canary=true")
}

func (f *fleet) removeAndReadmit(ctx context.Context) error {
	err := f.Refused(ctx, []string{"--force"}, "site", "join", "--site", "hub:inspected", "--allow", "update,backup")
	for _, line := range []string{
		"fleet remove inspected --yes", "fleet backups inspected --file " + f.Path("removed.backup"),
		"fleet readmit inspected",
	} {
		if err == nil {
			err = f.Roost(ctx, strings.Fields(line)...)
		}
	}
	if err != nil {
		return err
	}
	return f.awaitReach(ctx, "inspected")
}

func (f *fleet) awaitUndo(ctx context.Context) error {
	f.AllowIdle(10 * time.Minute)
	return f.Poll(ctx, 5*time.Second, func() error {
		var m api.FleetMembership
		err := f.Query(ctx, &m, "site", "membership", "--site", "hub:proxied")
		if err == nil && !strings.Contains(m.Undone, "has undone a change of proxy") {
			err = fmt.Errorf("it has %v on trial, and has undone %q", m.Trial, m.Undone)
		}
		return err
	})
}

// balancer forwards connections to the hub, and cuts those that are idle.
type balancer struct {
	stop   func()
	cuts   atomic.Int32
	lasted atomic.Bool // a connection has lasted for three timeouts
}

func (b *balancer) start(ctx context.Context, f *fleet) error {
	var listener net.Listener
	err := f.Lab.Do(func() (err error) { listener, err = net.Listen("tcp", balancerAddress); return err })
	if err != nil {
		return err
	}
	ctx, b.stop = context.WithCancel(ctx)
	f.T.Cleanup(b.stop)
	context.AfterFunc(ctx, func() { listener.Close() })
	go func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			if far, err := f.Dial(ctx, "tcp", hubAddress); err != nil {
				near.Close()
			} else {
				go b.forward(ctx, near, far)
			}
		}
	}()
	return nil
}

func (b *balancer) forward(ctx context.Context, near, far net.Conn) {
	began := time.Now()
	closeBoth := func() { near.Close(); far.Close() }
	idle := time.AfterFunc(idleTimeout, func() { b.cuts.Add(1); closeBoth() })
	defer idle.Stop()
	defer context.AfterFunc(ctx, closeBoth)()
	pump := func(to, from net.Conn) {
		defer closeBoth()
		for buffer := make([]byte, 32<<10); ; {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			idle.Reset(idleTimeout)
			if time.Since(began) > 3*idleTimeout {
				b.lasted.Store(true)
			}
			if _, err := to.Write(buffer[:n]); err != nil {
				return
			}
		}
	}
	var other sync.WaitGroup
	other.Go(func() { pump(near, far) })
	pump(far, near)
	other.Wait()
}

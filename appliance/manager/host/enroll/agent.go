package enroll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/linux"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/sleep"
)

const (
	restartDelay   = 5 * time.Minute  // delay before a machine that found no site reboots to retry
	attemptTimeout = 5 * time.Minute  // timeout for one enrollment attempt, excluding the wait and the installation
	installTimeout = 30 * time.Minute // timeout for one stage of an installation that reports no progress
)

// errRetryNow ends a failed installation whose error is logged, and whose retry delay has passed.
var errRetryNow = errors.New("the installation failed")

// ErrInstalled means that a machine keeps the installation on its disk.
var ErrInstalled = errors.New("the site has not approved another installation")

// reinstallWindow is how long a machine with an installation waits for approval.
const reinstallWindow = 15 * time.Minute

// Agent runs on a machine that is not part of a site. It enrolls the machine, waits for approval and installs the
// granted release.
type Agent struct {
	Boot      *linux.Boot
	BootID    string
	Pins      []images.Digest // fingerprints of site roots that the image trusts; empty: trust on first use
	Inventory func() (*api.Inventory, error)
	Vitals    func(context.Context) *api.Vitals // nil in tests
	Install   Install                           // called again after a failure
	Reboot    func(context.Context) error
	Console   func(line string)
	Dial      func(*client.Config) // adjusts the client configuration; nil outside of tests
	Timeout   time.Duration        // timeout for one long poll for the grant; 25 s if zero
	Pause     time.Duration        // initial retry delay, doubled up to a minute; 2 s if zero
	Expect    func(time.Duration)  // watchdog: called at each step with the time until the next; may be nil
	Now       func() time.Time
	Log       *slog.Logger

	// Installed means that the disk has an installation. [Agent.Run] then returns [ErrInstalled] unless the site
	// accepts the machine at the first attempt, and approves it in time.
	Installed bool
}

// Install writes the granted release and the identity to the machine's disk. advice is a warning for the operator
// after a successful installation.
type Install func(
	ctx context.Context, key *trust.Key, a *api.Assignment, site *client.Client, progress func(done, total int64),
) (advice string, err error)

// Run returns when the machine reboots from its disk, or when ctx ends. It runs unattended, so it prints every failure
// on the console and retries.
func (a *Agent) Run(ctx context.Context) error {
	if a.Timeout == 0 {
		a.Timeout = 25 * time.Second
	}
	if a.Pause == 0 {
		a.Pause = 2 * time.Second
	}
	if a.Expect == nil {
		a.Expect = func(time.Duration) {}
	}
	if a.Boot.Site == nil || a.Boot.Site.Controller == "" {
		return a.restartLater(ctx, "no boot server of a site answered on any network of this machine "+
			"(a site ignores its own hosts: to install one again, run roost host forget first)")
	}
	key, err := a.generateKey()
	if err != nil {
		return a.restartLater(ctx, err.Error())
	}
	backoff := sleep.Backoff{First: 2 * a.Pause, Max: 2 * time.Minute, Jitter: true}
	for retries := 0; ; retries++ {
		a.Expect(attemptTimeout)
		err := a.join(ctx, key, backoff.Delay(retries))
		if err == nil || ctx.Err() != nil {
			return ctx.Err()
		}
		if a.Installed {
			return fmt.Errorf("%w: %v", ErrInstalled, err)
		}
		if api.Gone.In(err) || api.NotFound.In(err) {
			retries = 0
		}
		if !errors.Is(err, errRetryNow) {
			a.logFailure(err)
			if !backoff.Wait(ctx, retries) {
				return ctx.Err()
			}
		}
	}
}

func (a *Agent) logFailure(err error) {
	a.Console("roost: " + err.Error() + "; trying again")
	a.Log.Warn("cannot join a site yet", "error", err)
}

// restartLater reboots a machine that found no trusted site, because the initrd searches for one at every boot.
func (a *Agent) restartLater(ctx context.Context, why string) error {
	a.Console("roost: " + why)
	a.Console(fmt.Sprintf("roost: connect it to the network of its site; it restarts in %s to retry",
		restartDelay))
	a.Expect(restartDelay + attemptTimeout)
	if !sleep.For(ctx, restartDelay) {
		return ctx.Err()
	}
	return a.Reboot(ctx)
}

// generateKey generates the machine's key and prints the fingerprints for an operator to compare.
func (a *Agent) generateKey() (*trust.Key, error) {
	site := a.Boot.Site
	if _, err := images.ParseDigest(string(site.CAFingerprint)); err != nil {
		return nil, fmt.Errorf("cannot trust site %s: %w", site.Name, err)
	}
	if len(a.Pins) > 0 && !slices.Contains(a.Pins, site.CAFingerprint) {
		return nil, fmt.Errorf("cannot trust site %s: this image does not trust its root %s",
			site.Name, site.CAFingerprint)
	}
	key, err := trust.NewKey(a.Now())
	if err != nil {
		return nil, err
	}
	a.Console("")
	a.Console("roost: this machine is not part of a site yet")
	a.Console("roost:   machine  " + trust.Show(key.Fingerprint()))
	a.Console("roost:   site     " + trust.Show(site.CAFingerprint) + "  (" + site.Name + ", " + site.Controller + ")")
	return key, nil
}

// join enrolls the machine, waits for approval and installs it. It returns nil when the machine is rebooting. wait is
// the retry delay after a failed installation.
func (a *Agent) join(ctx context.Context, key *trust.Key, wait time.Duration) error {
	pin := a.Boot.Site.CAFingerprint
	site, err := a.connect(client.Config{URL: a.Boot.Site.Controller, Pin: pin, Certificate: key.Certificate})
	if err != nil {
		return err
	}
	defer site.Close()
	host, err := a.report(ctx, site, key)
	if err != nil {
		return err
	}
	a.Console(fmt.Sprintf("roost: known to site %s as %s; waiting for approval", a.Boot.Site.Name, host.Name))
	a.Console("roost: next, run roost host approve " + host.Name + " --personality worker")
	grant, err := a.await(ctx, site)
	if err != nil {
		return err
	}
	assignment, err := trust.Open(grant, trust.Expect{Root: pin, Key: key.Fingerprint(), Nonce: key.Nonce})
	if err != nil {
		return err
	}
	a.Installed = a.Installed && !assignment.Wipe
	a.Console(fmt.Sprintf(
		"roost: approved as %s %s; installing to %s", assignment.Personality, assignment.Name, assignment.Disk,
	))
	return a.install(ctx, key, assignment, wait)
}

func (a *Agent) connect(config client.Config) (*client.Client, error) {
	if a.Dial != nil {
		a.Dial(&config)
	}
	return client.New(config)
}

func (a *Agent) report(ctx context.Context, site *client.Client, key *trust.Key) (*api.Host, error) {
	inventory, err := a.Inventory()
	if err != nil {
		return nil, err
	}
	enrollment := api.Enrollment{
		Origin: a.Boot.Origin, Release: a.Boot.Release, BootMAC: a.Boot.MAC, Address: a.Boot.Address, BootID: a.BootID,
		SecureBoot: inventory.Firmware.SecureBoot, Inventory: *inventory, Installed: a.Installed,
	}
	if a.Vitals != nil {
		enrollment.Vitals = a.Vitals(ctx)
	}
	if err := key.Requests(&enrollment); err != nil {
		return nil, err
	}
	return site.Enroll(ctx, enrollment)
}

// await polls for the grant for as long as the site has a record of the machine.
func (a *Agent) await(ctx context.Context, site *client.Client) (*api.Grant, error) {
	if a.Installed {
		a.Console(fmt.Sprintf("roost: its disk has an installation, which it boots in %s unless you approve it "+
			"with --wipe", reinstallWindow))
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, reinstallWindow)
		defer cancel()
	}
	for {
		a.Expect(a.Timeout + attemptTimeout)
		grant, err := site.AwaitGrant(ctx, a.Timeout)
		if err != nil || grant != nil {
			return grant, err
		}
	}
}

// install installs the machine, using the certificate from the grant for its reports. After a failure, it reports that
// for the duration of wait.
func (a *Agent) install(ctx context.Context, key *trust.Key, assignment *api.Assignment, wait time.Duration) error {
	id := &trust.Identity{Assignment: assignment, Node: key.Node, Chain: assignment.Certificate}
	site, err := a.connect(client.Config{
		URL: a.Boot.Site.Controller, Root: []byte(assignment.Root), Certificate: id.Certificate,
	})
	if err != nil {
		return err
	}
	defer site.Close()
	reporter := &progressReporter{
		site: site, bootID: a.BootID, approved: assignment.Time, vitals: a.Vitals, log: a.Log,
	}
	err = reporter.report(ctx, api.Installing, api.HostReport{Reason: "installing to " + assignment.Disk})
	if err != nil {
		return err
	}
	advice, err := a.write(ctx, key, assignment, reporter)
	if err != nil {
		a.logFailure(err)
		return cmp.Or(reporter.reportFailure(ctx, err, wait), errRetryNow)
	}
	reason := "rebooting from disk"
	if advice != "" {
		a.Console("roost: " + advice)
		reason += "; " + advice
	}
	reporter.set(1, 1)
	if err := reporter.report(ctx, api.Installed, api.HostReport{Reason: reason}); api.Gone.In(err) {
		return err
	} else if err != nil {
		a.Log.Warn("cannot report the completed installation", "error", err)
	}
	a.Console("roost: installed; restarting from " + assignment.Disk)
	return a.Reboot(ctx)
}

// write writes the disk and reports the progress. It stops if the site withdraws the approval.
func (a *Agent) write(
	ctx context.Context, key *trust.Key, assignment *api.Assignment, reporter *progressReporter,
) (advice string, err error) {
	ctx, stop := context.WithCancel(ctx)
	withdrawn := make(chan error)
	go func() {
		err := reporter.repeat(ctx, api.HostReport{Reason: "writing disk"})
		stop()
		withdrawn <- err
	}()
	shown := int64(0)
	a.Expect(installTimeout)
	advice, err = a.Install(ctx, key, assignment, reporter.site, func(done, total int64) {
		a.Expect(installTimeout)
		reporter.set(done, total)
		if tenth := done * 10 / max(total, 1); tenth > shown {
			shown = tenth
			a.Console(fmt.Sprintf("roost: %d%% written", shown*10))
		}
	})
	stop()
	return advice, cmp.Or(<-withdrawn, err)
}

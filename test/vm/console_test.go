package vm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"roost/appliance/api"
	"roost/appliance/console/consoletest"
	"roost/appliance/spec"
)

const (
	floatingAddress = "10.77.0.50"
	consoleURL      = "https://" + floatingAddress + ":7443"

	markup = `<img src=x onerror=alert(1)>`
	isLive = `document.querySelector('.live.on') !== null`
)

// TestConsole runs a site of containers from a browser, by keys alone. The browser knows the site's root certificate,
// and checks every controller against it.
func TestConsole(t *testing.T) {
	o := &operator{Journey: &Journey{Lab: "tconsole"}, t: t}
	o.walk = func() []phase {
		return []phase{
			{"build two releases of edge", o.buildTwo},
			{"make the site and a lab of containers", o.makeControllers},
			{"discover and install the first controller", o.installController},
			{"sign in at the site's floating address", o.signIn},
			{"approve a worker", o.approve},
			{"an alarm changes while somebody types", o.handleAlarm},
			{"change the configuration, and return to the one before", o.configure},
			{"inspect all pages, and load them without scripts", o.inspect},
			{"start, pause and end an update, and roll back", o.pauseUpdate},
			{"the page outlives the update of its controller", o.updateController},
			{"lock, restart and forget the worker", o.administer},
			{"the controller loses its power: the page comes back from another", o.failOver},
		}
	}
	walkBeside(t, o.Journey)
}

// operator is a person with a browser in the lab's network.
type operator struct {
	*Journey
	t       *testing.T
	browser context.Context
	tab     *consoletest.Tab
	alarm   string // path of its page
}

func (o *operator) signIn(ctx context.Context) error {
	err := o.changeSite(ctx, func(c *spec.SiteConfig) { c.Addresses = []string{floatingAddress + "/24"} })
	if err != nil {
		return err
	}
	const held = "timeout 60 sh -c 'until ip address | grep -qF " + floatingAddress + "/; do sleep 0.2; done'"
	if err := o.inMachine(ctx, o.controller, held); err != nil {
		return err
	}
	var link struct{ Floating string }
	if err := o.query(ctx, &link, "console", "--root-certificate", o.path("root.crt")); err != nil {
		return err
	}
	if !strings.HasPrefix(link.Floating, consoleURL+"/") {
		return fmt.Errorf("the link is %q, want one at %s", link.Floating, consoleURL)
	}
	if err := trust(ctx, o.path("browser"), o.path("root.crt")); err != nil {
		return err
	}
	o.browser = consoletest.Browser(o.t, floatingAddress, o.path("browser"), inNamespace(o.laptop()))
	o.tab = consoletest.Open(o.t, o.browser, consoleURL)
	o.tab.Do(chromedp.Navigate(link.Floating))
	o.tab.Press("Sign in")
	o.tab.Within(time.Minute, isLive)
	return nil
}

// laptop returns a network namespace with a cable to the lab. In the lab's own, interfaces come and go with the
// containers, and Chromium cancels its requests each time.
func (o *operator) laptop() string {
	const script = `ip netns delete $1 2>/dev/null || true; ip netns add $1
		ip -n $2 link add laptop up master $3 type veth peer name eth0 netns $1
		ip -n $1 link set eth0 addrgenmode none
		ip -n $1 address add 10.77.0.51/24 dev eth0; ip -n $1 link set eth0 up`
	name := o.lab.Namespace() + "-laptop"
	run := func(args ...string) {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			o.t.Fatalf("%q: %v: %s", args, err, out)
		}
	}
	run("sh", "-ec", script, "sh", name, o.lab.Namespace(), o.lab.Interface())
	o.t.Cleanup(func() { run("ip", "netns", "delete", name) })
	return name
}

func (o *operator) approve(ctx context.Context) error {
	if err := o.worker.PowerOn(ctx); err != nil {
		return err
	}
	o.tab.Shows(5*time.Minute, "Look at new-")
	o.tab.Press("Look at new-", "Let it join")
	o.tab.Type("Name", "worker-0")
	o.tab.Press("Let new-")
	_, err := o.awaitHost(ctx, 10*time.Minute, "worker-0", serving)
	return err
}

func (o *operator) handleAlarm(ctx context.Context) error {
	raise := func(text string) error {
		return o.inMachine(ctx, o.worker, "roost alarm raise till '"+text+"' --title '"+markup+"'")
	}
	o.tab.Press("Alarms")
	if err := raise("1 till is down"); err != nil {
		return err
	}
	o.tab.Shows(time.Minute, "1 till is down")
	o.tab.Press(markup)
	o.alarm = consoletest.Eval[string](o.tab, "location.pathname")
	o.tab.Type("Note for others", "ticket 4411")
	var slowest time.Duration
	for n := 2; n < 7; n++ {
		text := fmt.Sprint(n, " tills are down")
		if err := raise(text); err != nil {
			return err
		}
		slowest = max(slowest, o.tab.Shows(time.Minute, text))
	}
	o.note("  from a program's alarm to the page, slowest of 5 (target 1 s)", slowest.Round(time.Millisecond).String())
	if !consoletest.Eval[bool](o.tab, `document.activeElement.value === 'ticket 4411' && !document.images.length`) {
		return errors.New("the page lost the focus or the typed text, or took a title for markup")
	}
	o.tab.Press("I am on it")
	o.tab.Shows(time.Minute, ": ticket 4411")
	o.tab.Press("Put aside for 8 hours")
	o.tab.Shows(time.Minute, "put it aside until")
	o.tab.Press("Show it again")
	return nil
}

func (o *operator) configure(ctx context.Context) error {
	const await = "timeout 60 sh -c '%s grep -q till.example /etc/hosts; do sleep 0.2; done'"
	o.tab.Visit("/configuration/edit?setting=hosts")
	o.tab.Type("One on each line", "10.77.0.9 till.example")
	o.tab.Press("Show what changes", "Apply")
	if err := o.inMachine(ctx, o.worker, fmt.Sprintf(await, "until")); err != nil {
		return err
	}
	o.tab.Press("Return to it", "Return to revision")
	return o.inMachine(ctx, o.worker, fmt.Sprintf(await, "while"))
}

// inspect also saves pictures where ROOST_TEST_PICTURES names a directory.
func (o *operator) inspect(ctx context.Context) error {
	if err := o.publish(ctx, "2"); err != nil {
		return err
	}
	pages := map[string]string{ // with a text that comes from the site
		"/": "worker-0", "/hosts": "worker-0", "/hosts/worker-0": "Linux 6.", "/services": "Services",
		"/alarms": markup,
		o.alarm:   markup, "/events": "Push release", "/updates": "edge 2.0.0", "/configuration": floatingAddress,
		"/configuration/edit": "as YAML", "/releases/edge:2.0.0/start": "this page stops",
		"/hosts/worker-0/forget": "type worker-0", "/access": "admin", "/help": "Filters",
	}
	for path := range pages {
		o.tab.Inspect(path)
		if dir := os.Getenv("ROOST_TEST_PICTURES"); dir != "" {
			o.tab.Photograph(dir, "lab"+strings.ReplaceAll(path, "/", "-"))
		}
	}
	plain := consoletest.Open(o.t, o.browser, consoleURL)
	defer plain.Close()
	plain.DisableScripts()
	for path, text := range pages {
		plain.Visit(path)
		plain.Shows(time.Second, text)
	}
	plain.Clean("without scripts")
	return nil
}

func (o *operator) pauseUpdate(ctx context.Context) error {
	// Otherwise the worker could be done before the keys are pressed.
	if err := o.inMachine(ctx, o.worker, "systemctl stop roostd.service"); err != nil {
		return err
	}
	o.tab.Press("Updates", "Update the site to it", "Update to edge 2.0.0", "Pause", "Pause the update")
	o.tab.Shows(time.Minute, "Paused by admin")
	o.tab.Press("Resume", "Resume the update")
	if err := o.inMachine(ctx, o.worker, "systemctl start roostd.service"); err != nil {
		return err
	}
	o.tab.Within(2*time.Minute, `document.querySelector('#running tbody .busy') !== null`)
	if err := o.roost(ctx, "update", "pause"); err != nil {
		return err
	}
	o.tab.Within(5*time.Minute, `document.querySelector('#running tbody .good') !== null`)
	o.tab.Press("End the update")
	o.tab.Shows(time.Second, "controller-0 keeps the release that it runs")
	o.tab.Press("End the update", "Hosts", "worker-0", "Go back to 1.0.0", "Roll worker-0 back")
	o.tab.Shows(5*time.Minute, "Let it try")
	_, err := o.awaitHost(ctx, 5*time.Minute, "worker-0", o.runs("1"))
	o.tab.Press("Let it try")
	o.tab.Clean("until the first restart of the controller")
	return err
}

func (o *operator) updateController(ctx context.Context) error {
	o.tab.Visit("/releases/edge:2.0.0/start?host=controller-0")
	o.tab.Press("Update to edge 2.0.0")
	o.tab.Shows(time.Minute, "While controller-0 restarts, this page stops")
	o.tab.Shows(5*time.Minute, "The controller restarts")
	o.tab.Shows(5*time.Minute, "No update is running")
	o.tab.Within(time.Minute, isLive)
	o.tab.Forget() // that the controller was away
	_, err := o.awaitHost(ctx, time.Minute, "controller-0", o.runs("2"))
	return err
}

func (o *operator) administer(ctx context.Context) error {
	o.tab.Press("Hosts", "worker-0", "Lock", "Lock worker-0")
	o.tab.Within(time.Minute, `document.querySelector('h1').innerText.includes('locked')`)
	o.tab.Press("Unlock")
	before, err := o.awaitHost(ctx, time.Minute, "worker-0", serving)
	if err != nil {
		return err
	}
	o.tab.Press("Restart", "Restart worker-0")
	if _, err := o.awaitHost(ctx, 3*time.Minute, "worker-0", func(h *api.Host) error {
		if h.BootID == before.BootID {
			return errors.New("it has not restarted")
		}
		return serving(h)
	}); err != nil {
		return err
	}
	o.tab.Press("More", "Forget")
	o.tab.Type("To go on, type", "worker-0")
	o.tab.Press("Forget worker-0")
	o.tab.Within(time.Minute, `location.pathname === '/hosts' && !document.querySelector('a[href$=worker-0]')`)
	o.tab.Clean("after the restart of the controller")
	return o.worker.PowerOff()
}

func (o *operator) failOver(ctx context.Context) error {
	if err := o.joinThird(ctx, "--personality", "worker", "--vote"); err != nil {
		return err
	}
	name, err := o.active(ctx)
	if err != nil {
		return err
	}
	o.tab.Visit("/alarms")
	o.tab.Within(time.Minute, isLive)
	// The cable goes first: this computer's kernel would close the connections of a container that ends.
	if err := errors.Join(o.machineOf(name).SetCable(false), o.machineOf(name).PowerOff()); err != nil {
		return err
	}
	start := time.Now()
	if err := o.roost(ctx, "alarm", "raise", "door", "1 door is open", "--title", "Door is open"); err != nil {
		return err
	}
	o.tab.Shows(2*time.Minute, "1 door is open")
	o.note("  from the loss of its controller to a live page", since(start))
	o.tab.Press("Door is open", "I am on it")
	o.tab.Shows(time.Minute, "admin is on it")
	if err := o.machineOf(name).PowerOn(ctx); err != nil {
		return err
	}
	return o.awaitVotes(ctx, 3)
}

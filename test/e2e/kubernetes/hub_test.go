package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"roost/appliance/api"
	"roost/appliance/console/consoletest"
	"roost/appliance/lab"
	"roost/test/e2e"
)

const (
	viaHub = " --site hub:" + e2e.SiteName
	// ssh ignores the configuration and the keys of whoever runs the test.
	ssh = "ssh -F none -i id -o IdentitiesOnly=yes -o BatchMode=yes -o UserKnownHostsFile=known_hosts " +
		"-o StrictHostKeyChecking=accept-new -o HostKeyAlias=" + e2e.SiteName + " -p 2222 admin@localhost "
	kubectl = "kubectl --kubeconfig demo.kubeconfig "
	isLive  = `document.querySelector('.live.on') !== null`
)

// TestThroughHub reaches a site through its hub with kubectl, OpenSSH and Chromium, by the commands of the manual.
// Campaigns then roll an application out, and the browser updates the site with another.
func TestThroughHub(t *testing.T) {
	u := &user{site: start(t, "hub/reach"), forwards: map[string]*job{}}
	u.Build("1", "kubernetes")
	u.Build("2", "kubernetes-2")
	key, err := u.Client(t.Context(), "ssh-keygen -q -t ed25519 -N '' -C ann -f id; cat id.pub")
	if err != nil {
		t.Fatal(err)
	}
	u.MakeSingle(lab.Spec{}, "--kubernetes", "--ssh-key", key)
	u.BringUp("kubernetes")
	u.Step("start a workload", u.CheckService)
	u.Step("the site joins a hub", func(ctx context.Context) error { return u.JoinHub(ctx, lab.Gateway) })
	u.Step("forward Kubernetes and SSH", u.forward)
	u.Step("kubectl get, logs and exec", u.useKubectl)
	u.Step("kubectl watches, and forwards a port", u.streamKubectl)
	u.Step("OpenSSH runs commands", u.useSSH)
	u.Step("a host's SSH server forwards nothing", u.refuseSSHForwarding)
	u.Step("a tunnel reaches a service, and only its pods", u.forwardService)
	u.Step("an operator's tunnels stay out of privileged namespaces", u.forwardAsOperator)
	u.Step("Chromium signs in to the console, which is live", u.useConsole)
	u.Step("a reader of the fleet can only view", u.addReader)
	u.Step("the hub and the site have audited the calls", u.checkAudit)
	u.Step("nothing works without the hub", u.stopHub)
	u.Step("the same forwards work when the hub returns", u.restartHub)
	u.Step("Ctrl-C ends the forwards", u.interrupt)
	u.applicationSteps()
	u.Step("Chromium starts a campaign at the hub", u.startCampaign)
	u.Step("the site updates, and fails its soak", u.failCanary)
	u.Step("Chromium accepts the failure", u.acceptFailure)
}

// user is the admin of the fleet, at a shell beside the hub.
type user struct {
	*site
	path     string          // of the shell, with roost and kubectl
	forwards map[string]*job // by target
	tab      *consoletest.Tab
}

// job is a shell command in the background.
type job struct {
	*exec.Cmd
	log  string // file with its output
	wait func() error
}

func (j *job) output() string {
	text, _ := os.ReadFile(j.log) // a missing file fails the checks of its text
	return string(text)
}

// begin starts a script in the directory access, and kills it at the end of the test.
func (u *user) begin(ctx context.Context, script string) (*job, error) {
	log, err := os.CreateTemp(u.Path(), "job")
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Dir = u.Path("access")
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.Env = []string{"PATH=" + u.path, "HOME=" + cmd.Dir, "XDG_CONFIG_HOME=" + u.Path("config")}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	fmt.Fprintf(u.Output(), "      $ %s\n", script)
	if err := u.Lab.Start(cmd); err != nil {
		return nil, err
	}
	j := &job{Cmd: cmd, log: log.Name(), wait: sync.OnceValue(cmd.Wait)}
	u.T.Cleanup(func() { j.wait() }) // ctx has ended by then
	return j, nil
}

// await waits until a job has printed a text.
func (u *user) await(ctx context.Context, j *job, text string) error {
	return u.Eventually(ctx, func() error {
		if out := j.output(); !strings.Contains(out, text) {
			return fmt.Errorf("%s prints %q, want %q in it", j.Args[2], out, text)
		}
		return nil
	})
}

// background starts a command, and waits until it has printed a text.
func (u *user) background(ctx context.Context, command, text string) (*job, error) {
	j, err := u.begin(ctx, "exec "+command)
	if err != nil {
		return nil, err
	}
	return j, u.await(ctx, j, text)
}

// run runs a script, which must succeed and print a text.
func (u *user) run(ctx context.Context, script, text string) error {
	j, err := u.begin(ctx, script)
	if err != nil {
		return err
	}
	err = j.wait()
	fmt.Fprint(u.Out, j.output())
	if err != nil || !strings.Contains(j.output(), text) {
		return errors.Join(fmt.Errorf("%s prints %q, want success and %q in it", script, j.output(), text), err)
	}
	return nil
}

// fails returns a script that succeeds if a command fails.
func fails(command string) string { return "if " + command + "; then exit 1; fi" }

// roundTrip returns a script that sends many times the window of a call through cat at the other end of a command.
func roundTrip(command string) string {
	return "head -c 16M /dev/urandom >sent; " + command + " <sent >received; cmp sent received"
}

func (u *user) forward(ctx context.Context) error {
	program, err := u.KubectlPath(ctx)
	if err != nil {
		return err
	}
	u.path = filepath.Dir(u.Fixture.Roost()) + ":" + u.Path("access") + ":" + os.Getenv("PATH")
	if err := os.Symlink(program, u.Path("access", "kubectl")); err != nil {
		return err
	}
	if err := u.run(ctx, "roost kubernetes kubeconfig demo.kubeconfig"+viaHub,
		"roost site forward kubernetes"+viaHub); err != nil {
		return err
	}
	for target, port := range map[string]string{"kubernetes": "6443", "ssh": "2222"} {
		u.forwards[target], err = u.background(ctx, "roost site forward "+target+viaHub, port)
		if err != nil {
			return err
		}
	}
	return nil
}

func (u *user) useKubectl(ctx context.Context) error {
	if err := u.run(ctx, kubectl+"get nodes", "controller-0"); err != nil {
		return err
	}
	if err := u.run(ctx, kubectl+"auth whoami", "roost:admin"); err != nil {
		return err
	}
	if err := u.run(ctx, kubectl+"logs deployment/web", "CoreDNS-"); err != nil {
		return err
	}
	if err := u.run(ctx, "echo hello | "+kubectl+"exec -i friend-0 -- /usr/bin/tr a-z A-Z", "HELLO"); err != nil {
		return err
	}
	if err := u.run(ctx, roundTrip(kubectl+"exec -i friend-0 -- /usr/bin/cat"), ""); err != nil {
		return err
	}
	// Each command must release its call.
	return u.run(ctx, fmt.Sprintf("for i in $(seq %d); do %sget --raw /readyz; done", 3*api.MaxCalls, kubectl), "ok")
}

func (u *user) streamKubectl(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watch, err := u.background(ctx, kubectl+"get configmaps --watch", "web")
	if err != nil {
		return err
	}
	if err := u.run(ctx, kubectl+"create configmap later", "created"); err != nil {
		return err
	}
	if _, err := u.background(ctx, kubectl+"port-forward service/web 8080:80", "Forwarding from"); err != nil {
		return err
	}
	const get = `bash -ec 'exec 3<>/dev/tcp/127.0.0.1/8080; printf "GET /health HTTP/1.0\r\n\r\n" >&3; cat <&3'`
	if err := u.run(ctx, get, "200 OK"); err != nil {
		return err
	}
	return u.await(ctx, watch, "later")
}

func (u *user) useSSH(ctx context.Context) error {
	if err := u.run(ctx, ssh+`'echo $USER@$(uname -n) from $SSH_CLIENT'`,
		"admin@controller-0 from 127.0.0.1 "); err != nil {
		return err
	}
	if err := u.run(ctx, ssh+"exit 7 || echo status $?", "status 7"); err != nil {
		return err
	}
	return u.run(ctx, roundTrip(ssh+"cat"), "")
}

func (u *user) useConsole(ctx context.Context) error {
	console, err := u.background(ctx, "roost console"+viaHub, "Ctrl-C")
	if err != nil {
		return err
	}
	u.forwards["api"] = console
	link, _, _ := strings.Cut(console.output(), "\n")
	origin, _, _ := strings.Cut(link, "/enter/")
	browser := consoletest.Browser(u.T, e2e.SiteName+".localhost", u.Path("browser"),
		e2e.InNamespace(u.Lab.Namespace()))
	u.tab = consoletest.Open(u.T, browser, origin)
	u.tab.Do(chromedp.Navigate(link))
	u.tab.Press("Sign in")
	u.tab.Shows(e2e.PageTimeout(), "controller-0")
	u.tab.Press("Alarms")
	if err := u.checkLive(ctx, "1 till is down"); err != nil {
		return err
	}
	u.tab.Press("Till is down", "Acknowledge")
	u.tab.Shows(e2e.PageTimeout(), "acknowledged it")
	u.tab.Clean("through the hub")
	return nil
}

// checkLive raises an alarm on the host. The open page must show it without being loaded again.
func (u *user) checkLive(ctx context.Context, text string) error {
	u.tab.Within(e2e.PageTimeout(), isLive)
	consoletest.Eval[bool](u.tab, "window.kept = true")
	if err := u.Script(ctx, u.Controller, "roost alarm raise till '"+text+"' --title 'Till is down'"); err != nil {
		return err
	}
	u.tab.Shows(e2e.PageTimeout(), text)
	if !consoletest.Eval[bool](u.tab, "window.kept === true") {
		return errors.New("the page was loaded again")
	}
	return nil
}

// addReader adds the reader Bob, without a context for the site. His port forward uses another port.
func (u *user) addReader(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	const bob = "env XDG_CONFIG_HOME=$PWD/bob roost "
	const his = "kubectl --kubeconfig bob.kubeconfig --server https://localhost:16443 "
	var charter api.Charter
	if err := u.Query(ctx, &charter, "hub", "charter"); err != nil {
		return err
	}
	if err := u.run(ctx, "roost fleet person add bob --role reader --group lab --key $("+bob+"operator key); "+
		bob+"hub login "+charter.URLs[0]+" --fleet "+charter.Fleet+"; "+
		bob+"kubernetes kubeconfig bob.kubeconfig"+viaHub, "Logged in"); err != nil {
		return err
	}
	if _, err := u.background(ctx, bob+"site forward kubernetes --port 16443"+viaHub, "Forwarding"); err != nil {
		return err
	}
	if err := u.run(ctx, his+"auth whoami", "roost:reader"); err != nil {
		return err
	}
	// once he is bound
	if err := u.Eventually(ctx, func() error { return u.run(ctx, his+"get pods", "friend-0") }); err != nil {
		return err
	}
	if err := u.run(ctx, his+"logs deployment/web", "CoreDNS-"); err != nil {
		return err
	}
	if err := u.run(ctx, fails(his+"get secrets"), "forbidden"); err != nil {
		return err
	}
	if err := u.run(ctx, fails(his+"delete pod friend-0"), "forbidden"); err != nil {
		return err
	}
	return u.run(ctx, fails(his+"exec friend-0 -- /usr/bin/true"), "forbidden")
}

func (u *user) checkAudit(ctx context.Context) error {
	var hub, site []api.Record
	var charter api.Charter
	if err := u.Query(ctx, &hub, "fleet", "audit", "--limit", "1000"); err != nil {
		return err
	}
	if err := u.Query(ctx, &site, "audit"); err != nil {
		return err
	}
	if err := u.Query(ctx, &charter, "hub", "charter"); err != nil {
		return err
	}
	admin := charter.Admins[0].Name
	for name, targets := range map[string][]string{admin: api.CallTargets(), "bob": {"api", "kubernetes"}} {
		for _, target := range targets {
			if !slices.ContainsFunc(hub, func(r api.Record) bool {
				return r.Actor == "person/"+name && r.Action == "call site" && r.Detail == target && r.Result == "ok"
			}) {
				return fmt.Errorf("the hub has no record of a call of %s to %s: %+v", name, target, hub)
			}
		}
	}
	for name, action := range map[string]string{admin: "acknowledge alarm", "bob": "issue certificates"} {
		if !slices.ContainsFunc(site, func(r api.Record) bool {
			return r.Actor == "operator/fleet:"+name && r.Source == api.HubSource && r.Action == action
		}) {
			return fmt.Errorf("the site has no record %q of %s through the hub: %+v", action, name, site)
		}
	}
	return nil
}

func (u *user) stopHub(ctx context.Context) error {
	const unreachable = "cannot reach the hub"
	session, err := u.background(ctx, ssh+"'echo open; exec sleep 3600'", "open")
	if err != nil {
		return err
	}
	began := time.Now()
	if err := u.StopHub(); err != nil {
		return err
	}
	u.Figure("the hub stops with open calls", e2e.Since(began))
	if session.wait() == nil || ctx.Err() != nil {
		return fmt.Errorf("the open SSH session did not fail: %s", session.output())
	}
	u.tab.Within(e2e.PageTimeout(), "!("+isLive+")")
	err = u.run(ctx, fails(kubectl+"get nodes"), "")
	if err == nil {
		err = u.run(ctx, fails(ssh+"true"), "")
	}
	if err == nil {
		err = u.run(ctx, fails("roost console"+viaHub), unreachable)
	}
	if err == nil {
		err = u.run(ctx, fails("roost site forward ssh --port 0"+viaHub), unreachable)
	}
	if err == nil {
		err = u.run(ctx, "roost host list --site "+e2e.SiteName, "controller-0")
	} // the site itself is up
	page := consoletest.Eval[string](u.tab, `fetch('/hosts').then(r => r.text())`)
	if !strings.Contains(page, unreachable) {
		err = errors.Join(err, fmt.Errorf("the console responds with %q", page))
	}
	if err != nil {
		return err
	}
	if err := u.await(ctx, u.forwards["ssh"], unreachable); err != nil {
		return err
	}
	return u.await(ctx, u.forwards["kubernetes"], unreachable)
}

func (u *user) restartHub(ctx context.Context) error {
	if err := u.StartHub(); err != nil {
		return err
	}
	if err := u.Eventually(ctx, func() error {
		return u.Query(ctx, new(any), strings.Fields("host list"+viaHub)...)
	}); err != nil {
		return err
	}
	if err := u.run(ctx, kubectl+"get nodes", "controller-0"); err != nil {
		return err
	}
	if err := u.run(ctx, ssh+"uname -n", "controller-0"); err != nil {
		return err
	}
	return u.checkLive(ctx, "2 tills are down")
}

func (u *user) interrupt(context.Context) error {
	for target, forward := range u.forwards {
		err := forward.Process.Signal(os.Interrupt)
		if err == nil {
			err = forward.wait()
		}
		if err != nil {
			return fmt.Errorf("the forward to %s: %w: %s", target, err, forward.output())
		}
		fmt.Fprint(u.Out, forward.output())
	}
	return nil
}

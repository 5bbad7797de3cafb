package kubernetes

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	gcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestApplications installs, upgrades, breaks and removes an application with the release's Helm.
func TestApplications(t *testing.T) {
	s := start(t, "kubernetes/applications")
	s.Build("1", "kubernetes")
	s.MakeSingle(lab.Spec{DiskFaults: true}, "--kubernetes") // local volumes need room on a file system of its own
	s.BringUp("kubernetes")
	a := &till{site: s}
	s.Step("pack two versions, whose images have the same tag", a.packVersions)
	s.Step("an application waits for its package, and is then installed", a.install)
	s.Step("an upgrade runs the new image of the tag, and can be rolled back", a.upgrade)
	s.Step("a version that does not become ready is rolled back with its Secret", a.failProbe)
	s.Step("so are bad values, a failing hook, a missing image and cluster-wide rights", a.failOtherwise)
	s.Step("an upgrade outlasts a crash of the control plane", a.interrupt)
	s.Step("a removal needs a confirmation, and keeps the claims", a.remove)
	s.Step("a release that was installed by hand is adopted only on request", a.adopt)
	s.Step("cluster-wide rights need an admin", a.grantCluster)
	s.Step("the rollback has taken less than a minute", func(context.Context) error {
		if a.outage > time.Minute {
			return fmt.Errorf("the former version served %s after the timeout", a.outage)
		}
		return nil
	})
}

// till is the application of testdata/till.
type till struct {
	*site
	packages []string // references of the versions 1 and 2
	claims   string   // UIDs of its claims

	outage time.Duration // time from a timeout until the former version serves
}

const (
	tillChart = "testdata/till/chart"
	tillProxy = "/api/v1/namespaces/till/services/till/proxy/"
)

func (a *till) packVersions(ctx context.Context) error {
	if err := e2e.Compile(ctx, ".", "./testdata/till", a.Path("till")); err != nil {
		return err
	}
	program, err := os.ReadFile(a.Path("till"))
	if err != nil {
		return err
	}
	for _, version := range []string{"1", "2"} {
		archive := a.Path("till-" + version + ".tar")
		if err := writeTillImage(archive, program, version); err != nil {
			return err
		}
		ref, err := a.PackApplication(ctx, tillChart, "--from", archive, "--out", a.Path(version+".package"))
		if err != nil {
			return err
		}
		a.packages = append(a.packages, ref)
	}
	return nil
}

func writeTillImage(file string, program []byte, version string) error {
	var layer bytes.Buffer
	files := tar.NewWriter(&layer)
	for path, content := range map[string][]byte{"till": program, "version": []byte(version)} {
		_ = files.WriteHeader(&tar.Header{Name: path, Mode: 0o755, Size: int64(len(content))}) // it writes to memory
		_, _ = files.Write(content)
	}
	_ = files.Close()
	content, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(layer.Bytes())), nil
	})
	if err != nil {
		return err
	}
	image, err := mutate.ConfigFile(empty.Image, &gcr.ConfigFile{
		OS: "linux", Architecture: "amd64", RootFS: gcr.RootFS{Type: "layers"},
		Config: gcr.Config{Entrypoint: []string{"/till"}},
	})
	if err == nil {
		image, err = mutate.AppendLayers(image, content)
	}
	if err != nil {
		return err
	}
	return tarball.WriteToFile(file, name.MustParseReference("apps.invalid/shop/till:1"), image)
}

// configure merges fields, in YAML's flow style, into the application's entry.
func (a *till) configure(ctx context.Context, fields string, flags ...string) error {
	file := a.Path("applications.yaml")
	if err := os.WriteFile(file, []byte("applications: {till: "+fields+"}\n"), 0o600); err != nil {
		return err
	}
	return a.Roost(ctx, append([]string{"site", "config", "--file", file}, flags...)...)
}

// await waits for a state, and for texts in the reason and the events.
func (a *till) await(ctx context.Context, state api.ApplicationState, texts ...string) error {
	var status api.Application
	var unwanted error
	err := a.Poll(ctx, time.Second, func() error {
		status = api.Application{}
		if err := a.Query(ctx, &status, "app", "show", "till"); err != nil {
			return err
		}
		if status.State == api.ApplicationFailed && state != api.ApplicationFailed {
			unwanted = fmt.Errorf("the application has failed: %+v", status.Failure)
			return nil
		}
		if status.State != state || len(texts) > 0 && status.Reason == "" {
			return fmt.Errorf("the application is %s (%s), want %s", status.State, status.Reason, state)
		}
		return nil
	})
	for _, want := range texts {
		if got := fmt.Sprint(status.Reason, status.Failure); err == nil && !strings.Contains(got, want) {
			err = fmt.Errorf("the application reports %q, want %q", got, want)
		}
	}
	if unwanted != nil {
		return unwanted
	}
	return err
}

// serves waits for a response, and checks that the claims are still the first ones.
func (a *till) serves(ctx context.Context, want string) error {
	err := a.Poll(ctx, time.Second, func() error {
		got, err := a.Kubectl(ctx, "", "get", "--raw", tillProxy+"state")
		if err == nil && got != want {
			err = fmt.Errorf("the application serves %q, want %q", got, want)
		}
		return err
	})
	if err != nil {
		return err
	}
	return a.checkClaims(ctx)
}

func (a *till) checkClaims(ctx context.Context) error {
	got, err := a.Kubectl(ctx, "", "get", "pvc", "--namespace=till", "--no-headers",
		"--output=custom-columns=:metadata.name,:metadata.uid,:metadata.deletionTimestamp")
	if a.claims == "" {
		a.claims = got
	}
	if err == nil && (got != a.claims || strings.Count(got, "<none>") != 3) {
		return fmt.Errorf("the claims are\n%s\nwant three:\n%s", got, a.claims)
	}
	return err
}

// change configures the application, and waits until it is ready with a response.
func (a *till) change(ctx context.Context, fields, response string) error {
	if err := a.configure(ctx, fields); err != nil {
		return err
	}
	if err := a.await(ctx, api.ApplicationReady); err != nil {
		return err
	}
	return a.serves(ctx, response)
}

func (a *till) sell(ctx context.Context) error {
	_, err := a.Kubectl(ctx, "", "get", "--raw", tillProxy+"sell")
	return err
}

// helm runs the host's Helm with the kubeconfig of [e2e.Site.Kubectl].
func (a *till) helm(ctx context.Context, args string) (string, error) {
	return a.Exec(ctx, a.Controller, "HOME=/run/judge helm --kubeconfig /run/judge.kubeconfig --namespace till "+args)
}

func (a *till) entry(version int, more string) string {
	return fmt.Sprintf("{package: %q, secrets: {till: {admin: {password: first-word}}}, %s}",
		a.packages[version-1], more)
}

func (a *till) install(ctx context.Context) error {
	if err := a.configure(ctx, a.entry(1, "timeout: 3m")); err != nil {
		return err
	}
	if err := a.await(ctx, api.ApplicationWaiting, "package"); err != nil {
		return err
	}
	began := time.Now()
	if err := a.Roost(ctx, "app", "push", a.Path("1.package")); err != nil {
		return err
	}
	if err := a.Roost(ctx, "app", "show", "till", "--wait"); err != nil {
		return err
	}
	a.Figure("push of a package to the ready application", e2e.Since(began))
	if err := a.serves(ctx, "version 1, password first-word, sales 0"); err != nil {
		return err
	}
	if listed, err := a.helm(ctx, "list --deployed --short"); err != nil || listed != "till" {
		return fmt.Errorf("helm list prints %q: %w", listed, err)
	}
	return a.sell(ctx)
}

func (a *till) upgrade(ctx context.Context) error {
	if err := a.Roost(ctx, "app", "push", a.Path("2.package")); err != nil {
		return err
	}
	second := a.entry(2, "values: {archive: false}") // the chart drops a claim
	if err := a.change(ctx, second, "version 2, password first-word, sales 1"); err != nil {
		return err
	}
	if err := a.Roost(ctx, "app", "rollback", "till", "--wait"); err != nil {
		return err
	}
	return a.serves(ctx, "version 1, password first-word, sales 1")
}

func (a *till) failProbe(ctx context.Context) error {
	err := a.configure(ctx, fmt.Sprintf("{package: %q, timeout: 1m, values: {probe: /nowhere}, "+
		"secrets: {till: {admin: {password: second-word}}}}", a.packages[1]))
	if err != nil {
		return err
	}
	began := time.Now()
	if err := a.await(ctx, api.ApplicationFailed, "Readiness probe failed"); err != nil {
		return err
	}
	if err := a.serves(ctx, "version 1, password first-word, sales 1"); err != nil {
		return err
	}
	a.outage = (time.Since(began) - time.Minute).Round(time.Second)
	a.Figure("timeout to the former version serving (target 60 s)", a.outage.String())
	hasAlarm := func(list []api.Alarm) bool { return e2e.HasAlarm(list, "application-failed") }
	if err := a.AwaitAlarms(ctx, hasAlarm); err != nil {
		return err
	}
	if err := a.Roost(ctx, "app", "show", "till"); err != nil {
		return err
	}
	return a.Roost(ctx, "app", "rollback", "till", "--wait")
}

func (a *till) failOtherwise(ctx context.Context) error {
	for _, c := range []struct{ fields, reason string }{
		{"{values: {migration: perhaps}}", "schema"},
		{"{values: {migration: fails}}", "container migration has exited with status 3"},
		{"{values: {image: apps.invalid/other:1}}", "the package does not have its image apps.invalid/other:1"},
		{"{values: {clusterRole: true}}", "forbidden"},
		{"{values: {reader: User}}", "only to the service accounts of its namespace"},
		{"{values: {migration: hangs}, timeout: 15s}", ""},
	} {
		if err := a.configure(ctx, c.fields); err != nil {
			return err
		}
		if err := a.await(ctx, api.ApplicationFailed, c.reason); err != nil {
			return err
		}
		if err := a.Roost(ctx, "app", "rollback", "till", "--wait"); err != nil {
			return err
		}
	}
	if _, err := a.Kubectl(ctx, "", "get", "job", "migration", "--namespace=till"); err == nil {
		return fmt.Errorf("the hook that hangs still exists")
	}
	return a.serves(ctx, "version 1, password first-word, sales 1")
}

func (a *till) interrupt(ctx context.Context) error {
	if err := a.configure(ctx, a.entry(2, "")); err != nil {
		return err
	}
	err := a.Script(ctx, a.Controller, `for i in $(seq 600); do
		kubectl --kubeconfig /run/judge.kubeconfig -n till get secrets -l status=pending-upgrade -o name | grep . && break
		sleep 0.1; done; systemctl kill --signal=KILL roost-control.service`)
	if err != nil {
		return err
	}
	if err := a.await(ctx, api.ApplicationReady); err != nil {
		return err
	}
	if err := a.serves(ctx, "version 2, password first-word, sales 1"); err != nil {
		return err
	}
	history, err := a.helm(ctx, "history till --max 3")
	fmt.Fprintln(a.Out, history)
	if err == nil && !strings.Contains(history, "Rollback to") {
		return fmt.Errorf("the interrupted upgrade was not rolled back")
	}
	return err
}

func (a *till) remove(ctx context.Context) error {
	if err := refused(a.configure(ctx, "null"), "confirmation"); err != nil {
		return err
	}
	if err := a.configure(ctx, "null", "--yes"); err != nil {
		return err
	}
	if err := a.awaitRemoval(ctx); err != nil {
		return err
	}
	if _, err := a.Kubectl(ctx, "", "wait", "--for=delete", "pod/till-0", "--namespace=till"); err != nil {
		return err
	}
	_, err := a.Kubectl(ctx, "", "delete", "pvc", "archive", "--namespace=till", "--wait=false",
		"--as=roost:application:till", "--as-group=system:masters")
	if err := refused(err, "does not let Helm delete data"); err != nil {
		return err
	}
	return a.checkClaims(ctx)
}

func (a *till) awaitRemoval(ctx context.Context) error {
	return a.Poll(ctx, time.Second, func() error {
		return refused(a.Query(ctx, new(api.Application), "app", "show", "till"), "cannot find application")
	})
}

func (a *till) adopt(ctx context.Context) error {
	const chart = `mkdir -p /run/judge/templates; cd /run/judge; echo '{apiVersion: v2, name: till, version: 0.1.0}' >Chart.yaml
		printf 'apiVersion: v1\nkind: Namespace\nmetadata: {name: till}\n' >templates/namespace.yaml`
	if err := a.Script(ctx, a.Controller, chart); err != nil {
		return err
	}
	if _, err := a.helm(ctx, "install till /run/judge --take-ownership"); err != nil {
		return err
	}
	if err := a.configure(ctx, a.entry(1, "")); err != nil {
		return err
	}
	if err := a.await(ctx, api.ApplicationFailed, "set adopt"); err != nil {
		return err
	}
	return a.change(ctx, "{adopt: true}", "version 1, password first-word, sales 1")
}

func (a *till) grantCluster(ctx context.Context) error {
	fields := a.entry(1, "clusterWide: true, values: {clusterRole: true}")
	operator := filepath.Join(a.T.TempDir(), "context.json")
	if err := a.Roost(ctx, "operator", "add", "olga", "--role", "operator", "--file", operator); err != nil {
		return err
	}
	if err := refused(a.configure(ctx, fields, "--site", operator), "ask an admin"); err != nil {
		return err
	}
	if err := a.configure(ctx, "null", "--yes"); err != nil {
		return err
	}
	if err := a.awaitRemoval(ctx); err != nil {
		return err
	}
	if err := a.configure(ctx, fields); err != nil {
		return err
	}
	if err := a.await(ctx, api.ApplicationFailed, "operators can edit the namespace"); err != nil {
		return err
	}
	const label = "pod-security.kubernetes.io/enforce=privileged"
	if _, err := a.Kubectl(ctx, "", "label", "namespace", "till", label); err != nil {
		return err
	}
	if err := a.Roost(ctx, "app", "retry", "till", "--wait"); err != nil {
		return err
	}
	if err := a.serves(ctx, "version 1, password first-word, sales 1"); err != nil {
		return err
	}
	_, err := a.Kubectl(ctx, "", "get", "clusterrole", "till")
	return err
}

// restoreSnapshots discards a sale that the second version has recorded. It needs a class with snapshots.
func (a *till) restoreSnapshots(ctx context.Context) error {
	if err := a.Roost(ctx, "app", "push", a.Path("2.package")); err != nil {
		return err
	}
	if err := a.change(ctx, a.entry(2, ""), "version 2, password first-word, sales 1"); err != nil {
		return err
	}
	if err := a.sell(ctx); err != nil {
		return err
	}
	var status api.Application
	if err := a.Query(ctx, &status, "app", "show", "till"); err != nil || len(status.Snapshots) != 1 {
		return errors.Join(err, fmt.Errorf("the snapshots are %+v, want one set", status.Snapshots))
	}
	if err := a.Roost(ctx, "app", "rollback", "till", "--wait"); err != nil {
		return err
	}
	if err := a.serves(ctx, "version 1, password first-word, sales 2"); err != nil {
		return err
	}
	if err := a.Roost(ctx, "app", "restore", "till", status.Snapshots[0].ID, "--yes", "--wait"); err != nil {
		return err
	}
	a.claims = "" // the restore has replaced them
	return a.runsAgain(ctx)
}

func (a *till) runsAgain(ctx context.Context) error {
	if err := a.await(ctx, api.ApplicationReady); err != nil {
		return err
	}
	return a.serves(ctx, "version 1, password first-word, sales 1")
}

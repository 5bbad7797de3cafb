package site

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/command"
	"roost/appliance/manager/fault/journal"
	"roost/appliance/manager/fault/remote"
	"roost/appliance/manager/host"
	"roost/images"
	"roost/images/depot/depottest"
	"roost/images/release/releasetest"
)

// roost runs a verb of the roost command as an operator of the site, and returns all that it prints, its error last.
func (s *refusing) roost(args ...string) (out string, ok bool) {
	s.t.Helper()
	verbs := map[string]func() *cobra.Command{
		"release": command.Release, "update": command.Update, "host": command.Host,
		"support": command.Support, "console": command.Console, "openstack": command.OpenStack, "alarm": command.Alarm,
		"audit": command.Audit, "site": func() *cobra.Command { return command.Site() },
	}
	var b bytes.Buffer
	c := verbs[args[0]]()
	c.SetArgs(args[1:])
	c.PersistentFlags().String("site", filepath.Join(s.dir, "context.json"), "") // main.go has it for all verbs
	c.SetOut(&b)
	c.SetErr(&b)
	c.SilenceUsage = true
	c.SilenceErrors = true
	err := c.ExecuteContext(s.ctx)
	if err != nil {
		b.WriteString("roost: " + err.Error() + "\n")
	}
	return b.String(), err == nil
}

// TestRefusedOnTheCommandLine walks an operator through bad releases and requests with the real verbs: each is refused
// with what is wrong, where, what the host runs, and what to type next; the host stays as it is, and takes the next
// good release.
func TestRefusedOnTheCommandLine(t *testing.T) {
	t.Parallel()
	s := newRefusing(t)
	s.saveContext()
	before := s.worker.state()

	unsigned := s.real("2.0", nil)
	foreign := s.real("2.1", nil)
	unsigned.Signer = nil
	foreign.Signer = releasetest.Key(t)
	depot := filepath.Join(s.dir, "operator")
	bits := s.shelve(s.real("2.2", nil))
	half := s.shelve(s.real("2.3", nil))
	spoil := map[string]func([]byte) []byte{
		bits.Manifest.Parts[images.KindUKI].Digest.Hex():  flipped,
		half.Manifest.Parts[images.KindRoot].Digest.Hex(): halved}
	for name, how := range spoil {
		file := filepath.Join(depot, "blobs", "sha256", name)
		data, err := os.ReadFile(file)
		if err == nil {
			err = os.WriteFile(file, how(data), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	s.shelve(unsigned)
	s.shelve(foreign)
	arm := s.shelve(s.real("2.4", func(r *images.Release) { r.Architecture = "arm64" }))
	old := s.shelve(s.real("1.0", nil))
	good := s.shelve(s.real("3.0", nil))

	for _, step := range []struct {
		args []string
		want []string // nil: it works
	}{
		{
			[]string{"release", "push", depot, "--release", "2.0"},
			[]string{"cannot copy release edge 2.0", "release is not signed"},
		},
		{
			[]string{"release", "push", depot, "--release", "2.1", "--current"},
			[]string{"cannot copy release edge 2.1", "signed by a key that is not trusted"},
		},
		{
			[]string{"release", "push", depot, "--release", "2.2"},
			[]string{"cannot copy part uki", "does not match its digest"},
		},
		{
			[]string{"release", "push", depot, "--release", "2.3"},
			[]string{"cannot copy part root", "does not match its digest"},
		},
		{
			[]string{"update", "start", "edge:2.0"},
			[]string{"release edge 2.0 is not in the site's depot", "roost release push"},
		},
		{[]string{"release", "push", depot, "--release", "2.4"}, nil},
		{[]string{"update", "start", string(arm.Manifest.Digest)}, []string{"release edge 2.4 is for arm64, host"}},
		{[]string{"release", "push", depot, "--release", "1.0"}, nil},
		{
			[]string{"update", "start", string(old.Manifest.Digest), "--only", "worker-0"},
			[]string{"1.0 is older than 1.1, which host worker-0 runs", "--force"},
		},
		{[]string{"update", "start", "edge:1.1", "--only", "worker-0"}, []string{"all hosts already run edge 1.1"}},
		{[]string{"update", "start", depot + ":edge:3.0", "--only", "nobody"}, []string{`cannot find host "nobody"`}},
		{
			[]string{"host", "approve", "0123456789abcdef", "--personality", "worker"},
			[]string{`cannot find host "0123456789abcdef"`, "roost host list"},
		},
		{
			[]string{"host", "approve", "worker-0", "--personality", "king"},
			[]string{`invalid argument "king"`, "want controller, worker"},
		},
		{
			[]string{"host", "approve", "worker-0", "--personality", "worker"},
			[]string{"cannot approve host worker-0: it is in service", "forget it"},
		},
		{
			[]string{"host", "rollback", "worker-0"},
			[]string{"cannot roll back host worker-0: its other slot has no bootable release"},
		},
		{[]string{"release", "push", depot, "--release", "3.0"}, nil},
		{
			[]string{"update", "start", depot + ":edge:9.9"},
			[]string{"cannot read release edge 9.9 in", "not in the depot"},
		},
		{
			[]string{"update", "start", "oci:" + depot + "x"},
			[]string{"cannot open depot", "is not an OCI layout directory"},
		},
	} {
		s.expects(step.want, step.args...)
	}

	// A disk that is full pauses the update; a second one has to wait; repaired, the same goes on.
	s.worker.breakDisk(syscall.ENOSPC)
	s.expects([]string{"is paused: host worker-0 cannot install 3.0: cannot write slot b",
		"no space left on device; it runs 1.1",
		"roost host show worker-0", "roost update resume", "roost update abort"}, "update", "start", "edge:3.0",
		"--only", "worker-0", "--wait")
	s.expects([]string{"is paused", "roost update status", "roost update abort"}, "update", "start", "edge:3.0")
	s.expects([]string{"is paused: host worker-0 cannot install 3.0"}, "update", "status", "--wait")
	if after := s.worker.state(); after != before {
		t.Errorf("the worker was %s\nand is %s", before, after)
	}
	s.worker.breakDisk(nil)
	s.expects(nil, "update", "resume")
	s.expects(nil, "update", "status", "--wait=10m")
	s.await("worker-0", func(h *api.Host) bool {
		return serving(h) && h.Software.Running.Digest == good.Manifest.Digest && !h.Software.Trial
	})
}

// TestReleasesOfOtherDepots has an operator push and roll out releases that only their own computer can read: from a
// directory, and from a registry that asks for a password. Shells complete what the site has.
//
// It is not parallel, because the registry's password is found through the environment.
func TestReleasesOfOtherDepots(t *testing.T) {
	s := newRefusing(t)
	s.saveContext()
	registry := "docker://" + depottest.Locked(t) + "/os/edge"
	s.shelve(s.real("2.0", nil))
	third := s.shelve(s.real("3.0", nil))
	s.expects(nil, "release", "copy", filepath.Join(s.dir, "operator"), registry)
	s.expects(nil, "release", "push", registry)
	s.expects(nil, "update", "start", filepath.Join(s.dir, "operator")+":edge:2.0", "--only", "worker-0", "--wait")
	s.expects(nil, "update", "start", registry+":3.0", "--only", "worker-0", "--wait")
	s.await("worker-0", func(h *api.Host) bool {
		return serving(h) && h.Software.Running.Digest == third.Manifest.Digest
	})

	if out, ok := s.roost("release", "diff", "edge:2.0", string(third.Manifest.Digest)); !ok ||
		!strings.Contains(out, "From:  edge 2.0") || !strings.Contains(out, "To:    edge 3.0") {
		t.Errorf("roost release diff in the site's depot prints\n%s", out)
	}
	s.expects([]string{"cannot assess edge 3.0", "it lists no packages"},
		"release", "vulnerabilities", "edge:3.0", "--data", "unused.json")
	s.expects([]string{"cannot list the packages of edge 3.0", "it lists no packages"},
		"release", "packages", "edge:3.0")
	s.expects(nil, "release", "use", "edge:2.0")
	s.expects(
		[]string{`cannot find release "edge:9" in the site's depot`, "roost release list"},
		"release",
		"use",
		"edge:9",
	)
	s.expects([]string{"no such release failed on it"}, "host", "clear", "worker-0", "--release", "edge:3.0")
	out, ok := s.roost("host", "rollback", "worker-0", "--wait")
	asked := "will restart from edge 3.0 into edge 2.0, the release in its other slot"
	now := "available  edge 2.0"
	if !ok || !strings.Contains(out, asked) || !strings.Contains(out, now) {
		t.Errorf("roost host rollback --wait says\n%s", out)
	}

	s.journal(s.worker.machine,
		"E1220 10:00:00.000000 1 pod.go:7] no room", "I1220 10:00:00.000000 1 pod.go:8] \x1b[2Jroom")
	if out, ok := s.roost("host", "logs", "worker-0"); !ok || !strings.HasSuffix(out, `pod.go:8] \x1b[2Jroom`+"\n") {
		t.Errorf("roost host logs says\n%s", out)
	}
	if out, ok := s.roost("host", "logs", "worker-0", "--priority", "crit"); !ok ||
		out != "The journal of worker-0 has no matching lines.\n" {
		t.Errorf("roost host logs without a line says\n%s", out)
	}
	if out, ok := s.roost("host", "logs", "worker-0", "--priority", "err", "--since", "1h"); !ok ||
		strings.Count(out, "\n") != 1 {
		t.Errorf("roost host logs --priority err says\n%s", out)
	}

	for line, want := range map[string]string{
		"host __complete show":                    "worker-0\n",
		"host __complete approve new --release":   "edge:3.0\n",
		"release __complete use":                  "edge:3.0\n",
		"update __complete start":                 "edge:2.0\n",
		"update __complete start edge:2.0 --only": "worker-0\n",
	} {
		if out, ok := s.roost(append(strings.Fields(line), "")...); !ok || !strings.Contains(out, want) {
			t.Errorf("%s offers\n%s\nwant %q", line, out, want)
		}
	}
}

// journal has a host answer who reads its journal, as its daemon does, with these messages in it. Without
// messages, reading fails.
func (s *refusing) journal(m *machine, messages ...string) {
	s.t.Helper()
	var entries []byte
	for _, text := range messages {
		entry, err := json.Marshal(map[string]string{"MESSAGE": text, "SYSLOG_IDENTIFIER": "kubelet"})
		if err != nil {
			s.t.Fatal(err)
		}
		entries = append(append(entries, entry...), '\n')
	}
	site, err := host.Connect(m.identity, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	agent := &journal.Agent{Start: func(_ context.Context, args ...string) (io.ReadCloser, error) {
		if len(messages) == 0 {
			return nil, os.ErrNotExist
		}
		if slices.Contains(args, "--reverse") {
			lines := bytes.SplitAfter(entries, []byte("\n"))
			slices.Reverse(lines)
			return io.NopCloser(bytes.NewReader(bytes.Join(lines, nil))), nil
		}
		return io.NopCloser(bytes.NewReader(entries)), nil
	}}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	poller := &remote.Poller{Site: site, Serve: agent.Serve, Log: s.log}
	go func() { ended <- poller.Run(ctx) }()
	s.t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			s.t.Error(err)
		}
		site.Close()
	})
}

// saveContext gives the operator's verbs their site.
func (s *refusing) saveContext() {
	s.t.Helper()
	context := client.Context{
		Site: "lab", URL: s.file.Controller, Root: s.file.Root, Certificate: s.secrets.OperatorCertificate,
		Key: string(s.secrets.OperatorKey),
	}
	if err := context.Save(filepath.Join(s.dir, "context.json")); err != nil {
		s.t.Fatal(err)
	}
}

// expects runs a verb and checks that it is refused with all of want, or works when want is nil.
func (s *refusing) expects(want []string, args ...string) {
	s.t.Helper()
	out, ok := s.roost(args...)
	s.t.Logf("$ roost %s\n%s", strings.Join(args, " "), out)
	if ok != (want == nil) {
		s.t.Errorf("roost %s: succeeded %v\n%s", strings.Join(args, " "), ok, out)
	}
	for _, text := range want {
		if !strings.Contains(out, text) {
			s.t.Errorf("roost %s says\n%s\nwant %q in it", strings.Join(args, " "), out, text)
		}
	}
}

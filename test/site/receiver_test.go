package site

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command"
	"roost/test/scenario"
)

// expects runs a command, and checks that it fails only if it is to, and says all of want and nothing of not.
func (l *lab) expects(works bool, want, not string, verb *cobra.Command, args ...string) {
	l.t.Helper()
	out, err := l.run(verb, args...)
	if err != nil {
		out += err.Error()
	}
	if (err == nil) != works || !strings.Contains(out, want) || not != "" && strings.Contains(out, not) {
		l.t.Errorf("roost %s %q: %v; it says\n%s\nwant %q in it, and no %q", verb.Name(), args, err, out, want, not)
	}
}

// onlyLoopback lets a site reach the servers of a test, and nothing else.
func onlyLoopback(a netip.Addr) error {
	if !a.IsLoopback() {
		return fmt.Errorf("a test speaks with %s", a)
	}
	return nil
}

// TestReceivers has an operator add somebody who is told of alarms, test that, and remove them again.
func TestReceivers(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.allow = onlyLoopback
	controller := l.machine(0)
	l.found(t.Context(), controller)
	l.startController(controller)
	tests := make(chan api.Notification, 1)
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		var n api.Notification
		err := json.NewDecoder(q.Body).Decode(&n)
		if err != nil || q.URL.Path != "/hunter2" || !strings.HasPrefix(q.Header.Get("Roost-Signature"), "sha256=") {
			t.Errorf("%v: it gets %+v at %s", err, n, q.URL)
		}
		if n.Change == "test" {
			tests <- n
		}
	}))
	defer hook.Close()
	secret := filepath.Join(l.dir, "secret")
	if err := os.WriteFile(secret, []byte("hunter3\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	l.expects(true, "No alarm receivers are configured", "", command.Site(), "status")
	l.expects(true, "No alarm receivers are configured", "", command.Receiver(), "list")
	add := func(works bool, want string, args ...string) {
		t.Helper()
		l.expects(works, want, "hunter", command.Receiver(),
			append([]string{"add", "--secret-file", secret}, args...)...)
	}
	add(false, "its secret would be sent in clear text", "x", "ntfy", hook.URL)
	add(false, "leave out --heartbeat", "x", "ntfy", "https://ntfy.example/x", "--heartbeat")
	_, refused := l.run(command.Receiver(), "add", "x", "slack", hook.URL, "--heartbeat")
	if usage := new(cli.UsageError); !errors.As(refused, &usage) {
		t.Errorf("--heartbeat for slack: %v, want a usage error", refused)
	}
	add(false, "want a duration from 0s to 24h, or daily", "x", "webhook", hook.URL, "--delay", "major=5")
	add(true, hook.URL, "on-call", "webhook", hook.URL+"/hunter2", "--heartbeat", "--delay", "major=90s,minor=daily")
	l.expects(true, "critical=10s,major=1m30s,minor=daily,warning=daily", "", command.Receiver(), "list", "-o", "wide")
	l.expects(true, "on-call", "hunter", command.Receiver(), "list", "-o", "json")
	l.expects(true, "", " configured", command.Site(), "status")
	l.expects(true, "on-call", "", command.Receiver(), "test", "on-call")
	if n := <-tests; n.Site != "lab" || n.ID == "" {
		t.Errorf("the test is %+v", n)
	}
	l.expects(false, `cannot find receiver "nobody"`, "", command.Receiver(), "test", "nobody")
	hook.Close()
	fails := "cannot deliver a notification to receiver on-call at " + hook.URL
	l.expects(false, fails, "hunter", command.Receiver(), "test", "on-call")
	l.expects(true, "on-call", "", command.Receiver(), "remove", "on-call")
	l.expects(true, "No alarm receivers are configured", "on-call", command.Receiver(), "list")
}

// TestScrapeConfig has Debian's promtool judge what Prometheus is to be started with, and reads metrics by it.
//
// It is not parallel, because it starts a process; see TestFootprint.
func TestScrapeConfig(t *testing.T) {
	l := newLab(t)
	controller := l.machine(0)
	l.found(t.Context(), controller)
	l.startController(controller)
	reader := filepath.Join(l.dir, "prometheus.json")
	dir := filepath.Join(l.dir, "prometheus")
	in := func(name string) string { return filepath.Join(dir, name) }
	l.expects(true, "prometheus", "", command.Operator(), "add", "prometheus", "--role", "reader", "--file", reader)
	own, _, err := client.Load(reader)
	if err != nil {
		t.Fatal(err)
	}
	own.Controllers = []string{l.file.Controller, "https://127.0.0.9:7443"} // the latter moves between controllers
	if err := own.Save(reader); err != nil {
		t.Fatal(err)
	}
	l.expects(true, in("prometheus.yml"), "", command.Site(), "metrics", "--site", reader, "--scrape-config", dir)
	if err := os.Chmod(in("key.pem"), 0o644); err != nil {
		t.Fatal(err)
	}
	l.expects(true, in("prometheus.yml"), "", command.Site(), "metrics", "--site", reader, "--scrape-config", dir)
	if info, err := os.Stat(in("key.pem")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v: others may read the key: %v", err, info)
	}

	if text, err := os.ReadFile(in("prometheus.yml")); err != nil || strings.Contains(string(text), "127.0.0.9") {
		t.Errorf("%v: it reads one controller twice:\n%s", err, text)
	}

	pair, err := tls.LoadX509KeyPair(in("certificate.pem"), in("key.pem"))
	if err != nil {
		t.Fatal(err)
	}
	root, err := os.ReadFile(in("ca.pem"))
	roots := x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM(root) {
		t.Fatalf("%v: no authority in %s", err, root)
	}
	conf := &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots, ServerName: client.ServerName}
	prometheus := http.Client{Transport: &http.Transport{TLSClientConfig: conf, DisableKeepAlives: true}}
	answer, err := prometheus.Get(l.file.Controller + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK || !strings.Contains(string(text), "roost_hosts{") {
		t.Errorf("%v: Prometheus gets %s\n%s", err, answer.Status, text)
	}

	promtool := scenario.Programs(t, "monitoring") + "/usr/bin/promtool"
	out, err := exec.CommandContext(t.Context(), promtool, "check", "config", in("prometheus.yml")).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "SUCCESS") {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}

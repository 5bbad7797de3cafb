package site

import (
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/manager/host"
	"roost/appliance/spec"
	"roost/appliance/trust"
)

// TestSiteConfigOnTheCommandLine changes the configuration of a site with the real verbs, as its operator does.
func TestSiteConfigOnTheCommandLine(t *testing.T) {
	s := newRefusing(t)
	s.saveContext()
	file := func(name, text string) string {
		path := filepath.Join(s.dir, name)
		if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
		return path
	}
	run := func(want string, args ...string) string {
		t.Helper()
		out, ok := s.roost(args...)
		if refused := strings.HasPrefix(want, "roost: "); ok == refused || !strings.Contains(out, want) {
			t.Fatalf("roost %s: %v\n%s\nwant %q", strings.Join(args, " "), ok, out, want)
		}
		return out
	}
	// The editor misspells a field, is told so, and corrects it.
	t.Setenv("VISUAL", "")
	t.Setenv("EDITOR", "sh "+file("editor", `if grep -q 'did you mean dns' "$1"
then sed -i 's/^dnss/dns/' "$1"
else printf 'dnss: [10.0.0.53]\r\n' >> "$1"
fi`))
	out := run("dns: [\"10.0.0.53\"]\n    on controller-0, worker-0\n", "site", "config", "--edit")
	if !strings.Contains(out, "The site's configuration is now revision ") {
		t.Errorf("after the editor: %s", out)
	}
	run("10.0.0.53", "host", "config", "worker-0")
	t.Setenv("EDITOR", "true")
	run("Nothing was changed.", "site", "config", "--edit")
	t.Setenv("EDITOR", "false")
	run("roost: cannot edit configuration with false", "site", "config", "--edit")

	own := file("worker.yaml", "hostname: worker-0\ndns: [10.0.0.99]\n")
	run("worker-0 keeps its own ", "host", "config", "worker-0", "--file", own)
	run("# worker-0 keeps its own ", "site", "config")
	next := file("site.yaml", "\xef\xbb\xbfdns: [10.0.0.54]\r\nntp: [10.0.0.1]\r\n")
	run(`dns: ["10.0.0.54"] instead of ["10.0.0.53"]
    on controller-0
`, "site", "config", "--file", next, "--dry-run")
	run("10.0.0.53", "site", "config")
	run("ntp: [\"10.0.0.1\"]\n    on controller-0, worker-0\n", "site", "config", "--file", next)
	run(`"field": "ntp"`, "site", "config", "--file", file("none.yaml", "dns: [10.0.0.54]\n"), "--replace",
		"--dry-run", "-o", "json")
	misplaced := file("x.yaml", "hostname: x\n")
	run("roost: cannot read configuration "+misplaced+": line 1: unknown field",
		"site", "config", "--file", misplaced)

	run("10.0.0.54", "host", "config", "worker-0", "--follow", "dns")
	history := run("taken from host controller-0", "site", "config", "history")
	revisions := regexp.MustCompile(`(?m)^\d+`).FindAllString(history, -1)
	if len(revisions) != 3 {
		t.Fatalf("history: %s", history)
	}
	run("10.0.0.53", "site", "config", "history", revisions[1])
	run(`dns: ["10.0.0.53"] instead of ["10.0.0.54"]
    on controller-0, worker-0
`, "site", "config", "restore", revisions[1])
	run("10.0.0.53", "host", "config", "worker-0")
	run("roost: cannot find revision 1 ", "site", "config", "restore", "1")
	run("4 of 4", "site", "config", "history")

	// A host's configuration has a plan, too. The file omits the name, and the site's SSH key.
	partial := file("partial.yaml", "ntp: [10.0.0.7]\n")
	out = run(`dns: ["10.0.0.53"] is removed`, "host", "config", "worker-0", "--file", partial, "--replace", "-n")
	for _, want := range []string{
		"restart systemd-timesyncd.service", "worker-0 has the site's authorizedKeys, dns removed",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("there is no %q in %s", want, out)
		}
	}
	run("10.0.0.53", "host", "config", "worker-0")
	run("roost: cannot find host", "host", "config", "nobody", "--file", partial, "-n")
	t.Setenv("EDITOR", "sh "+file("editor", `if grep -q 'without scheme or port' "$1"
then sed -i 's/:123//' "$1"
else sed -i 's/10.0.0.53/10.0.0.55/; /^ntp/d' "$1"; echo 'ntp: ["10.0.0.8:123"]' >> "$1"
fi`))
	run(`ntp: ["10.0.0.8"]`, "host", "config", "worker-0", "--edit")
	run(`"field": "dns"`, "host", "config", "worker-0", "--follow", "all", "-n", "-o", "json")
	run("10.0.0.55", "host", "config", "worker-0")

	// A plan names the services of components, and shows long lists item by item.
	run("kubernetes: {}", "host", "config", "controller-0", "--file", file("on.yaml", "kubernetes: {}\n"))
	long := strings.Repeat("x", 60)
	off := file("off.yaml", "hosts: [10.0.0.1 a"+long+", 10.0.0.2 b"+long+"]\n")
	out = run("stop kube-apiserver.service, which interrupts", "host", "config", "controller-0", "--file", off,
		"--replace", "-n")
	if !strings.Contains(out, `added "10.0.0.2 b`+long+`"`) {
		t.Errorf("the second item is not in %s", out)
	}
}

// TestSetAndUnset changes single settings of the site and of a host.
func TestSetAndUnset(t *testing.T) {
	t.Parallel()
	s := newRefusing(t)
	s.saveContext()
	refuses := func(command, want string) {
		t.Helper()
		if out, ok := s.roost(strings.Fields(command)...); ok || !strings.Contains(out, want) ||
			strings.Contains(out, "Winter") {
			t.Errorf("roost %s: succeeded %v\n%s\nwant %q", command, ok, out, want)
		}
	}
	s.succeeds("site config set dns=10.0.0.53,10.0.0.54 fencing.lease=no", "on controller-0, worker-0", "is now")
	s.succeeds("site config set dns=10.0.0.53,10.0.0.54", "is unchanged")
	s.succeeds("site config set ntp=10.0.0.1 --dry-run", "restart systemd-timesyncd.service")
	s.succeeds("site config unset ntp", "is unchanged")
	s.succeeds("site config unset fencing dns.1", "fencing.lease: false is removed", `dns: ["10.0.0.53"] instead of`)
	refuses("site config set dns=224.0.0.1", "want the unicast address")
	refuses("site config set dsn=10.0.0.1", "did you mean dns?")
	refuses("site config set revision=1", "the site sets it")

	secret := filepath.Join(s.dir, "password")
	if err := os.WriteFile(secret, []byte("\xef\xbb\xbf!Winter\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const proxy = "site config set proxy.url=http://proxy.example:3128 proxy.username=roost "
	refuses(proxy+"proxy.password=Winter", "use --from-file proxy.password=FILE")
	refuses(proxy+"proxy.password Winter", "want PATH=VALUE")
	refuses(proxy+"--from-file proxy.password=Winter", "no such file")
	s.succeeds(proxy+"--from-file proxy.password="+secret, "is now")
	s.succeeds("site config set proxy.noProxy=corp.example", "is now")
	s.succeeds("site config set --from-file proxy.password="+secret, "is unchanged")

	s.succeeds("host config set worker-0 ntp=10.0.0.7", "worker-0 keeps its own", "of worker-0 is now revision")
	s.succeeds("host config unset worker-0 proxy", "--follow proxy")
	s.succeeds("host config worker-0", "10.0.0.7", "10.0.0.53")
	refuses("host config set worker-0 interfaces.0.mtu=9000", "also set interfaces.0.mac=MAC")
	refuses("host config set worker-0 hostname=other", "cannot be renamed")
	refuses("host config worker-0 set ntp=10.0.0.7", "roost host config set worker-0")
}

// TestOneRuleForFiles applies files with one section, and removes what needs a confirmation.
func TestOneRuleForFiles(t *testing.T) {
	t.Parallel()
	s := newRefusing(t)
	s.saveContext()
	s.succeeds(s.configure("kubernetes: {}\nbackup: {directory: /var/lib/roost/control/nas}\nupdates: {rate: 2Mbit}"))
	s.succeeds(s.configure("dns: [10.0.0.53]\nupdates: {}"), "only null removes it")
	kept := []string{"kubernetes: {}", "control/nas", "ssh-ed25519", "2Mbit", "10.0.0.53"}
	s.succeeds("site config", kept...)

	const all = "removes the last SSH key, the current target of the site's backups and Kubernetes"
	s.expects([]string{all, "add --yes"}, strings.Fields(s.configure("ntp: [a.example]")+" --replace")...)
	s.expects([]string{"removes Kubernetes", "add --yes"}, strings.Fields(s.configure("kubernetes: null"))...)
	s.expects([]string{"add --yes"}, "site", "config", "unset", "backup")
	s.expects([]string{"add --yes"}, "host", "config", "unset", "worker-0", "authorizedKeys")
	s.expects([]string{"--replace needs --file"}, "site", "config", "--replace")
	s.succeeds("site config", kept...)

	s.succeeds("host config unset worker-0 kubernetes --yes", "is now revision")
	s.succeeds(s.configure("ntp: [a.example]")+" --replace --yes", all, "updates.rate", "is now revision")
	if out, _ := s.roost("site", "config"); slices.ContainsFunc(kept, func(text string) bool {
		return strings.Contains(out, text)
	}) {
		t.Errorf("after --replace, the site has:\n%s", out)
	}
}

// TestDryRunOfOperator checks that a dry run fails if the change would be refused for the role.
func TestDryRunOfOperator(t *testing.T) {
	t.Parallel()
	s := newRefusing(t)
	s.saveContext()
	s.succeeds("site config set firewall.mode=enforce")
	s.expects([]string{"removes the enforcement of the firewall", "add --yes"},
		"site", "config", "set", "firewall.mode=audit")

	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	added, err := s.admin.SetOperator(s.ctx, api.Operator{
		Fingerprint: trust.Fingerprint(key.Public()), Name: "bob", Role: "operator", Key: trust.ShowKey(&key.PublicKey),
	})
	if err != nil {
		t.Fatal(err)
	}
	s.secrets.OperatorCertificate = added.Certificate
	s.secrets.OperatorKey, err = trust.EncodeKey(key)
	if err != nil {
		t.Fatal(err)
	}
	s.saveContext()
	refusal := []string{"firewall.mode", "with the role operator"}
	s.expects(refusal, "site", "config", "set", "firewall.mode=off", "--dry-run")
	s.expects(refusal, "host", "config", "set", "worker-0", "firewall.mode=off", "--dry-run", "-o", "json")
	s.succeeds("site config set dns=10.0.0.53 --dry-run")
}

// TestHostConfigHistory undoes a file that was meant to change only the network.
func TestHostConfigHistory(t *testing.T) {
	t.Parallel()
	s := newRefusing(t)
	s.saveContext()
	s.succeeds("site config set dns=10.0.0.53")
	path := filepath.Join(s.dir, "netplan.yaml")
	if err := os.WriteFile(path, []byte("network: {version: 2}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s.succeeds("host config worker-0 --network "+path, "is unchanged")
	s.succeeds("host config worker-0 --replace --yes --file "+path, `dns: ["10.0.0.53"] is removed`)
	s.succeeds("audit -o wide", "host/worker-0", "name worker-0, removed authorizedKeys dns", "changed dns")
	history, _ := s.roost("host", "config", "history", "worker-0")
	revisions := regexp.MustCompile(`(?m)^\d+`).FindAllString(history, -1)
	if len(revisions) != 2 {
		t.Fatalf("history: %s", history)
	}
	s.succeeds("host config history worker-0 "+revisions[1], "10.0.0.53")
	s.succeeds("host config restore worker-0 "+revisions[1], `dns: ["10.0.0.53"]`, "is now revision")
	s.succeeds("host config restore worker-0 "+revisions[1], "is unchanged")
	s.expects([]string{"roost host config history worker-0"}, "host", "config", "restore", "worker-0", "1")
}

// TestNetworkTrialAgainstSite uses what a host needs of the real server to verify a network.
func TestNetworkTrialAgainstSite(t *testing.T) {
	s := newRefusing(t)
	site, err := host.Connect(s.worker.identity, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer site.Close()
	if controller, err := site.CheckPath(t.Context()); err != nil || !controller.IsLoopback() {
		t.Errorf("the path leads to %v, %v", controller, err)
	}
	response, err := (&http.Client{Transport: site.Transport()}).Get(site.URL() + "/v1/openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if n, err := io.Copy(io.Discard, response.Body); err != nil || n < 64<<10 {
		t.Errorf("the answer has %d bytes, too few for jumbo frames: %v", n, err)
	}
	if peers, err := site.Peers(t.Context()); err != nil ||
		slices.ContainsFunc(peers, func(p netip.AddrPort) bool { return p.Port() != 22 }) {
		t.Errorf("the site lists the peers %v, %v", peers, err)
	}
}

// TestEarlierClientCannotRemove sends an entire configuration without a confirmation, as a client of release 0.4 does.
func TestEarlierClientCannotRemove(t *testing.T) {
	t.Parallel()
	s := newRefusing(t)
	_, ofSite := s.admin.ConfigureSite(s.ctx, &spec.SiteConfig{})
	says(t, ofSite, "confirmRemoval=authorizedKeys")
	_, ofHost := s.admin.ForceConfigure(s.ctx, "worker-0", &spec.Config{})
	says(t, ofHost, "confirmRemoval=authorizedKeys")
}

package site

import (
	"archive/zip"
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/json"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"roost/images"
)

// TestConsoleOfARealSite: who follows the link of roost console sees the site on every page, and hears of its changes.
func TestConsoleOfARealSite(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.allow = onlyLoopback
	s := startRefusing(t, l)
	s.saveContext()
	s.journal(s.worker.machine, "<b>started</b>")
	browser, site := s.signIn()
	for path, want := range map[string]string{
		"/": "worker-0", "/hosts": "worker-0", "/hosts/worker-0": "Slot A", "/alarms": "Alarms", "/events": "worker-0",
		"/updates": "1.1", "/hosts/worker-0/restart": "Stops", "/hosts/worker-0/lock": "Effects",
		"/hosts/worker-0/forget": "Lost", "/hosts/worker-0/shutdown": "Effects", "/services": "Services",
		"/configuration": "Time servers", "/configuration/edit": "schema: 1", "/access": "this browser",
		"/controllers": "one controller", "/backups": "Download", "/receivers": "No receiver",
		"/hosts/worker-0/hardware": "NUMA node 0", "/hosts/worker-0/logs": "&lt;b&gt;started",
		"/hosts/worker-0/configuration": "hostname: worker-0", "/hosts/worker-0/follow/all": "Nothing changes now",
		"/controllers/controller-0/handover": "Blockers", "/releases/prune": "No release can be deleted",
		"/hosts/worker-0/graphs?period=week": "Graphs of worker-0", "/search?q=worker": `"/hosts/worker-0"`,

		"/staging/discard":     "No release is staged",
		"/updates/latest/undo": "no host runs the release of an update",
	} {
		answer, err := browser.Get(site + path)
		if err != nil {
			t.Fatal(err)
		}
		page, err := io.ReadAll(answer.Body)
		answer.Body.Close()
		text := string(page)
		if err != nil || answer.StatusCode != http.StatusOK || !strings.Contains(text, want) ||
			strings.Contains(text, `class="failed"`) {
			t.Errorf("%s: %v, %s, want %q in\n%s", path, err, answer.Status, want, text)
		}
	}
	s.configureWith(browser, site+"/configuration/edit?setting=ntp", "on all hosts",
		url.Values{"setting": {"ntp"}, "value": {"10.0.0.7"}})
	s.configureWith(browser, site+"/hosts/worker-0/configuration/edit?setting=processors", "<ins>platform 0</ins>",
		url.Values{"platform": {"0"}})
	s.configureWith(browser, site+"/hosts/worker-0/configuration/edit?setting=network", "rolls it back",
		url.Values{"text": {"interfaces: [{mac: '" + mac(1) + "', dhcp: true, mtu: 1400}]"}})
	out, _ := s.roost("host", "config", "worker-0")
	for _, want := range []string{"10.0.0.7", "platform:", "mtu: 1400"} {
		if !strings.Contains(out, want) {
			t.Errorf("there is no %q in the configuration of worker-0: %s", want, out)
		}
	}
	s.useForms(browser, site)
	for verb, want := range map[string]string{
		"cpus": "platform", "memory": "GiB", "disks": "system", "interfaces": "NEIGHBOR", "devices": "DRIVER",
	} {
		table, _ := s.roost("host", verb, "worker-0")
		if out, ok := s.roost("host", verb, "worker-0", "-o", "json"); !ok || !strings.HasPrefix(out, "[") ||
			!strings.Contains(table, want) {
			t.Errorf("roost host %s prints\n%s\n%s", verb, table, out)
		}
		t.Log(table)
	}
	s.downloadBackup(browser, site)
	answer, err := browser.Get(site + "/live")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	heard := bufio.NewScanner(answer.Body)
	for heard.Scan() { // hosts report all the time
		if strings.HasPrefix(heard.Text(), "data: ") && strings.Contains(heard.Text(), "host") {
			return
		}
	}
	t.Errorf("the stream ended before anything changed: %v", heard.Err())
}

// signIn follows the link of roost console, and returns the browser and the console's URL.
func (s *refusing) signIn() (browser *http.Client, site string) {
	t := s.t
	out, ok := s.roost("console", "-o", "json")
	var link struct {
		URL         string
		Certificate images.Digest
	}
	if err := json.Unmarshal([]byte(out), &link); err != nil || !ok {
		t.Fatalf("%v in %s", err, out)
	}
	shown := images.Digest("")
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	browser = &http.Client{Jar: jar, Transport: &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{
		InsecureSkipVerify: true, // as who compares the fingerprint
		VerifyConnection: func(state tls.ConnectionState) error {
			shown = images.DigestOf(state.PeerCertificates[0].Raw)
			return nil
		},
	}}}
	t.Cleanup(browser.CloseIdleConnections)
	answer, err := browser.Post(link.URL, "application/x-www-form-urlencoded", nil)
	if err != nil {
		t.Fatal(err)
	}
	answer.Body.Close()
	if answer.StatusCode != http.StatusOK || shown != link.Certificate {
		t.Errorf("%s, with the certificate %s, want %s", answer.Status, shown, link.Certificate)
	}
	site, _, _ = strings.Cut(link.URL, "/enter/")
	return browser, site
}

// downloadBackup checks that the console's download is a complete archive, and counts as an off-site backup.
func (s *refusing) downloadBackup(browser *http.Client, site string) {
	answer, err := browser.PostForm(site+"/backups/download", nil)
	if err != nil {
		s.t.Fatal(err)
	}
	defer answer.Body.Close()
	file, err := io.ReadAll(answer.Body)
	if err == nil {
		_, err = zip.NewReader(bytes.NewReader(file), answer.ContentLength)
	}
	if err != nil {
		s.t.Fatalf("%v in %.2000s", err, file)
	}
	if status, err := s.admin.Status(s.ctx); err != nil || status.Backup.Offsite == nil {
		s.t.Errorf("the download is not recorded: %+v, %v", status, err)
	}
}

// configureWith submits a form of the console and confirms its plan, as a browser without scripts does.
func (s *refusing) configureWith(browser *http.Client, form, planned string, change url.Values) {
	s.t.Helper()
	read := func(answer *http.Response, err error) string {
		s.t.Helper()
		if err != nil {
			s.t.Fatal(err)
		}
		defer answer.Body.Close()
		page, err := io.ReadAll(answer.Body)
		if err != nil || answer.StatusCode != http.StatusOK {
			s.t.Fatalf("%v, %s: %s", err, answer.Status, page)
		}
		return string(page)
	}
	field := func(page, name string) []string {
		s.t.Helper()
		found := regexp.MustCompile(`name="` + name + `" value="(\w+)"`).FindStringSubmatch(page)
		if found == nil {
			s.t.Fatalf("there is no field %s in %s", name, page)
		}
		return found[1:]
	}
	change["revision"] = field(read(browser.Get(form)), "revision")
	plan := read(browser.PostForm(form, change))
	if !strings.Contains(plan, planned) {
		s.t.Errorf("the plan is %s", plan)
	}
	change["seal"] = field(plan, "seal")
	read(browser.PostForm(form, change))
}

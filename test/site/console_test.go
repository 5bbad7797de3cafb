package site

import (
	"bufio"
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
	s := newRefusing(t)
	s.saveContext()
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
	browser := &http.Client{Jar: jar, Transport: &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{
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
	site, _, _ := strings.Cut(link.URL, "/enter/")
	for path, want := range map[string]string{
		"/": "worker-0", "/hosts": "worker-0", "/hosts/worker-0": "Slot A", "/alarms": "Alarms", "/events": "worker-0",
		"/updates": "1.1", "/hosts/worker-0/restart": "Stops", "/hosts/worker-0/lock": "Effects",
		"/hosts/worker-0/forget": "Lost", "/hosts/worker-0/shutdown": "Effects", "/services": "Services",
		"/configuration": "Time servers", "/configuration/edit": "schema: 1", "/access": "this browser",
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
	s.configureWith(browser, site+"/configuration/edit")
	if answer, err = browser.Get(site + "/live"); err != nil {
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

// configureWith gives the hosts another time server by the form of the console, as a browser without scripts does.
func (s *refusing) configureWith(browser *http.Client, form string) {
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
	revision := field(read(browser.Get(form+"?setting=ntp")), "revision")
	change := url.Values{"revision": revision, "setting": {"ntp"}, "value": {"10.0.0.7"}}
	plan := read(browser.PostForm(form, change))
	if !strings.Contains(plan, "on all hosts") {
		s.t.Errorf("the plan is %s", plan)
	}
	change["seal"] = field(plan, "seal")
	read(browser.PostForm(form, change))
	if out, ok := s.roost("host", "config", "worker-0"); !ok || !strings.Contains(out, "10.0.0.7") {
		s.t.Errorf("the configuration of worker-0 is %s", out)
	}
}

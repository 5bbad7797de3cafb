package site

import (
	"html"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"regexp"
	"strings"

	"roost/appliance/spec"
)

var formControl = regexp.MustCompile(`(?s)<input[^>]* name="([^"]+)" value="([^"]*)"([^>]*)>|` +
	`<textarea[^>]* name="([^"]+)"[^>]*>\n(.*?)</textarea>|<select[^>]* name="([^"]+)".*?value="([^"]*)" selected`)

// forms uses the forms of the site's settings, as a browser without scripts does.
type forms struct {
	*refusing
	browser *http.Client
	site    string
}

// read returns the page of a response, which must have the given status.
func (f forms) read(status int) func(*http.Response, error) string {
	return func(response *http.Response, err error) string {
		f.t.Helper()
		if err != nil {
			f.t.Fatal(err)
		}
		defer response.Body.Close()
		page, err := io.ReadAll(response.Body)
		if err != nil || response.StatusCode != status {
			f.t.Fatalf("%v, %s: %s", err, response.Status, page)
		}
		return string(page)
	}
}

func (f forms) open(path string) string {
	f.t.Helper()
	return f.read(http.StatusOK)(f.browser.Get(f.site + path))
}

// submit sends the form of a page with the typed values, and returns the next page.
func (f forms) submit(page string, typed url.Values, status int) string {
	f.t.Helper()
	form := url.Values{}
	for _, m := range formControl.FindAllStringSubmatch(page, -1) {
		if !strings.Contains(m[0], `"checkbox"`) || strings.Contains(m[3], "checked") {
			form.Add(m[1]+m[4]+m[6], strings.ReplaceAll(html.UnescapeString(m[2]+m[5]+m[7]), "\n", "\r\n"))
		}
	}
	maps.Copy(form, typed)
	return f.read(status)(f.browser.PostForm(f.site+"/configuration/edit", form))
}

// save previews and applies a change of one setting.
func (f forms) save(setting string, typed url.Values) {
	f.t.Helper()
	f.submit(f.submit(f.open("/configuration/edit?setting="+setting), typed, http.StatusOK), nil, http.StatusOK)
}

func (f forms) stored() *spec.SiteConfig {
	f.t.Helper()
	c, err := f.admin.SiteConfig(f.ctx, 0)
	if err != nil {
		f.t.Fatal(err)
	}
	c.Revision = 0
	return c
}

// useForms checks that a form changes only what was typed, also if another user changes the same section.
func (s *refusing) useForms(browser *http.Client, site string) {
	f := forms{s, browser, site}
	want := f.stored()
	const password = "Winter-4411"
	s3 := httptest.NewTLSServer(http.NotFoundHandler())
	defer s3.Close()
	bucket := func(prefix, password string) *spec.S3Bucket {
		return &spec.S3Bucket{
			Endpoint: s3.URL, Bucket: "backups", Prefix: prefix, AccessKey: "roost", Password: password,
		}
	}
	targets := f.stored()
	targets.Backup = &spec.BackupTarget{S3: bucket("site/", password)}
	targets.Backup.Data = &spec.DataBackup{S3: bucket("data/", password)}
	if _, err := s.admin.ConfigureSite(s.ctx, targets); err != nil {
		s.t.Fatal(err)
	}
	f.save("backup", url.Values{"backup.data.at": {"23:30"}}) // refused unless the passwords are kept
	f.save("fencing", url.Values{"fencing.power": {"false"}})
	f.save("updates", url.Values{
		"updates.window.days": {"sat", "sun"}, "updates.window.from": {"22:00"}, "updates.window.to": {"04:00"},
	})

	form := f.open("/configuration/edit?setting=updates")
	plan := f.submit(form, url.Values{"updates.window.to": {"05:00"}}, http.StatusOK)
	s.succeeds("site config set updates.rate=2Mbit searchDomains=b.example")
	f.submit(f.submit(f.submit(plan, nil, http.StatusConflict), nil, http.StatusOK), nil, http.StatusOK)

	want.Backup = &spec.BackupTarget{S3: bucket("site/", "")}
	want.Backup.Data = &spec.DataBackup{S3: bucket("data/", ""), At: "23:30"}
	want.Fencing = &spec.Fencing{Power: new(false)}
	want.SearchDomains = []string{"b.example"}
	want.Updates = &spec.Updates{
		Rate: "2Mbit", Window: &spec.Window{Days: []string{"sat", "sun"}, From: "22:00", To: "05:00"},
	}
	if got := f.stored(); !reflect.DeepEqual(got, want) {
		s.t.Errorf("the site has %+v, want %+v", got, want)
	}
	links := regexp.MustCompile(`/configuration/edit\?setting=\w+`).FindAllString(f.open("/configuration"), -1)
	for _, path := range links {
		if plan := f.submit(f.open(path), nil, http.StatusOK); !strings.Contains(plan, "<h1>Nothing changes") {
			s.t.Errorf("%s changes the configuration by itself: %s", path, plan)
		}
	}
	for _, path := range append(links, "/configuration", "/configuration/edit", "/events", "/search?q=backup") {
		if strings.Contains(f.open(path), password) {
			s.t.Errorf("%s shows the password", path)
		}
	}

	f.save("updates", url.Values{"updates.window.days": nil, "updates.window.from": {""}, "updates.window.to": {""}})
	f.save("backup", url.Values{"backup.data.at": {""}})
	f.save("fencing", url.Values{"fencing.power": {""}})
	got := f.stored()
	if *got.Updates != (spec.Updates{Rate: "2Mbit"}) || got.Backup.Data.At != "" || !got.Fencing.ByPower() {
		s.t.Errorf("emptied fields remain: %+v, %+v, %+v", got.Updates, got.Backup, got.Fencing)
	}
}

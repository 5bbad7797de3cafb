package archive

import (
	"bytes"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"roost/builder/deb"
	"roost/builder/deb/debtest"
	"roost/images"
)

// newVendor is a site of a vendor, whose archive is called "vendor" and is one directory.
func newVendor(t *testing.T) (*site, *debtest.Key) {
	t.Helper()
	now := time.Date(2026, 9, 12, 8, 0, 0, 0, time.UTC)
	key := debtest.NewKey(t, "vendor", now.AddDate(-1, 0, 0), 2*365*24*time.Hour)
	agent := debtest.Package{Control: "Package: agent\nVersion: 1.2\nArchitecture: amd64"}
	s := &site{server: newServer(t, debtest.Flat(t, []debtest.Package{agent}, now, key)), now: now}
	s.source = s.server.source(t)
	s.source.Now = func() time.Time { return s.now }
	s.source.Mirror = Mirror{}
	if err := s.source.Mirror.AddVendors(map[string]string{"vendor": s.URL + "/debian"}); err != nil {
		t.Fatal(err)
	}
	keyring, err := deb.ReadKeyring(bytes.NewReader(key.Public(t)))
	if err != nil {
		t.Fatal(err)
	}
	s.request = Request{
		Suites:       []string{"vendor"},
		Architecture: "amd64",
		Vendors:      map[string]Vendor{"vendor": {"./", keyring}},
	}
	return s, key
}

func itemOfVendor(p deb.Package) Item {
	return Item{Suite: "vendor", Path: p.Filename, Size: p.Size, SHA256: p.SHA256}
}

// TestVendorFlat takes packages of an archive that is one directory, without InRelease, names and more than one form
// of its index; later also without a network.
func TestVendorFlat(t *testing.T) {
	s, _ := newVendor(t)
	got, err := s.snapshot(t)
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"InRelease", "Release", "Release.gpg", "Packages.gz"}; !reflect.DeepEqual(s.taken(), want) {
		t.Errorf("requests differ from %q", want)
	}
	agent := got.Packages[0]
	if agent.Name != "agent" || agent.Filename != "agent.deb" || agent.Suite != "vendor" || agent.Origin != "Vendor" {
		t.Errorf("%+v", agent)
	}
	if err := s.source.Fetch(t.Context(), []Item{itemOfVendor(agent)}); err != nil {
		t.Error(err)
	}
	s.taken()
	s.source.Offline = true
	if again, err := s.snapshot(t); err != nil || !again.FromCache ||
		!reflect.DeepEqual(again.Packages, got.Packages) ||
		len(s.taken()) > 0 {
		t.Errorf("offline: %+v, %v", again, err)
	}
	if err := s.source.Mirror.AddVendors(map[string]string{"vendor": s.URL + "/other"}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.snapshot(t); err == nil || !strings.Contains(err.Error(), "it is not in the cache") {
		t.Errorf("another archive of that name: %v", err)
	}
}

func TestVendorRefuses(t *testing.T) {
	for _, test := range []struct {
		change func(t *testing.T, files map[string][]byte, request *Request)
		want   string
	}{
		{func(_ *testing.T, files map[string][]byte, _ *Request) {
			delete(files, "Release")
		}, `follow "deb" in the vendor's apt line`},
		{func(_ *testing.T, files map[string][]byte, _ *Request) {
			delete(files, "Release.gpg")
		}, "the archive is not signed"},
		{func(_ *testing.T, files map[string][]byte, _ *Request) {
			files["Release.gpg"] = []byte("signed")
		}, "cannot verify"},
		{func(_ *testing.T, files map[string][]byte, _ *Request) {
			files["Release"] = append(files["Release"], "Label: other\n"...)
		}, "signature by key"},
		{func(t *testing.T, _ map[string][]byte, request *Request) {
			keyring, err := deb.ReadKeyring(bytes.NewReader(debtest.NewKey(t, "other", time.Unix(1, 0), 0).Public(t)))
			if err != nil {
				t.Fatal(err)
			}
			request.Vendors = map[string]Vendor{"vendor": {"./", keyring}}
		}, "if the vendor has a new key, update signedBy"},
		{func(_ *testing.T, _ map[string][]byte, request *Request) {
			request.Vendors = map[string]Vendor{"vendor": {"elsewhere/", request.Vendors["vendor"].Keyring}}
		}, "404 Not Found"},
		{func(_ *testing.T, files map[string][]byte, _ *Request) {
			files["Packages.gz"] = files["Packages.gz"][1:]
		}, "want"},
	} {
		s, _ := newVendor(t)
		test.change(t, s.files, &s.request)
		if got, err := s.snapshot(t); err == nil || !strings.Contains(err.Error(), test.want) ||
			len(got.Packages) > 0 {
			t.Errorf("got %+v, error %v, want %q", got, err, test.want)
		}
	}
}

// TestVendorSuite takes a suite with components whose packages for all architectures have an index of their own. Its
// server says 403 of what is not there, as object stores do.
func TestVendorSuite(t *testing.T) {
	s, key := newVendor(t)
	suite := debtest.Suite{Codename: "stable", Date: s.now, Keys: []*debtest.Key{key}, Packages: []debtest.Package{
		{Control: "Package: agent\nVersion: 2\nArchitecture: amd64"},
	}}
	files := suite.Files(t)
	index := "Package: Old_agent\nVersion: 1\nArchitecture: all\n\n" + // no package that could be used
		"Package: agent-data\nVersion: 2\nArchitecture: all\nFilename: pool/a%3a2.deb\nSize: 4\n" +
		"SHA256: " + images.DigestOf([]byte("data")).Hex() + "\n"
	release := fmt.Sprintf(
		"Suite: stable\nArchitectures: all amd64\nComponents: main\nDate: %s\nSHA256:\n",
		s.now.Format("Mon, 2 Jan 2006 15:04:05 +0000"),
	)
	files["dists/stable/main/binary-all/Packages"] = []byte(index)
	files["pool/a%3a2.deb"] = []byte("data")
	for _, name := range []string{"main/binary-all/Packages", "main/binary-amd64/Packages.gz"} {
		content := files["dists/stable/"+name]
		release += fmt.Sprintf(" %s %d %s\n", images.DigestOf(content).Hex(), len(content), name)
	}
	files["dists/stable/Release"] = []byte(
		release,
	)
	files["dists/stable/Release.gpg"] = key.SignDetached(
		t,
		[]byte(release),
		s.now,
	)
	delete(files, "dists/stable/InRelease")
	s.set(files)
	s.fail("dists/stable/InRelease", status(http.StatusForbidden))
	s.request.Vendors["vendor"] = Vendor{"stable", s.request.Vendors["vendor"].Keyring}
	s.request.Components = map[string][]string{"vendor": {"main"}}
	got, err := s.snapshot(t)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, p := range got.Packages {
		names = append(names, p.Name)
	}
	if !slices.Equal(names, []string{"agent", "agent-data"}) {
		t.Fatalf("it has %v", names)
	}
	if err := s.source.Fetch(t.Context(), []Item{itemOfVendor(got.Packages[1])}); err != nil {
		t.Error(err)
	}
	s.request.Components["vendor"] = []string{"free"}
	if _, err := s.snapshot(t); err == nil ||
		!strings.Contains(err.Error(), `it has no component "free" for amd64, only main`) {
		t.Errorf("error %v", err)
	}
}

// TestDiscover fetches a file of which only the URL is known, over a poor connection.
func TestDiscover(t *testing.T) {
	content := bytesOf(300_000)
	other := bytesOf(200_000)
	s := newServer(t, map[string][]byte{"agent.deb": content})
	address := s.URL + "/debian/agent.deb"
	tagged := func(tag string, f fault) fault {
		return func(w http.ResponseWriter, r *http.Request, content []byte) {
			w.Header().Set("ETag", tag)
			f(w, r, content)
		}
	}
	cut := tagged(`"1"`, cutAfter(100_000))
	whole := func(w http.ResponseWriter, r *http.Request, content []byte) { w.Write(startPart(w, r, content)) }
	for _, test := range []struct {
		name   string
		faults []fault
		want   []string
	}{
		{"whole", nil, []string{"agent.deb"}},
		{"continued", []fault{cut, tagged(`"1"`, whole)}, []string{"agent.deb", "agent.deb from 100000"}},
		{"replaced", []fault{cut, tagged(`"2"`, whole)}, []string{"agent.deb", "agent.deb from 100000", "agent.deb"}},
		{"nameless", []fault{cutAfter(100_000)}, []string{"agent.deb", "agent.deb"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			source := s.source(t)
			s.fail("agent.deb", test.faults...)
			digest, err := source.Discover(t.Context(), address)
			if err != nil || digest != images.DigestOf(content) {
				t.Fatalf("got %s, %v", digest, err)
			}
			if got := s.taken(); !reflect.DeepEqual(got, test.want) {
				t.Errorf("requests %q, want %q", got, test.want)
			}
			if blob := blobContent(t, source.Cache, digest); !bytes.Equal(blob, content) {
				t.Error("the cache has another file")
			}
		})
	}

	source := s.source(t)
	source.Offline = true
	if _, err := source.Discover(t.Context(), address); err == nil || !strings.Contains(err.Error(), "offline") {
		t.Errorf("offline, without cache: %v", err)
	}
	source.Offline = false
	for _, content := range [][]byte{content, other} { // the URL is asked each time
		s.set(map[string][]byte{"agent.deb": content})
		if digest, err := source.Discover(t.Context(), address); err != nil || digest != images.DigestOf(content) {
			t.Fatalf("got %s, %v", digest, err)
		}
	}
	source.Transport = noNetwork{}
	for _, source.Offline = range []bool{false, true} {
		if digest, err := source.Discover(t.Context(), address); err != nil || digest != images.DigestOf(other) {
			t.Errorf("offline %v: got %s, %v", source.Offline, digest, err)
		}
	}
}

// TestLogin gives an archive the password that apt has for it, and no other.
func TestLogin(t *testing.T) {
	s, _ := newVendor(t)
	host := strings.TrimPrefix(s.URL, "http://")
	root := fstest.MapFS{
		"etc/apt/auth.conf": {
			Data: []byte(
				"# ours\nmachine https://" + host + " login no password no\nmachine " + host + " login no\n",
			),
		},
		"etc/apt/auth.conf.d/a.conf": {
			Data: []byte("machine http://" + host + "/debian\n  login bob\n  password secret\n"),
		},
	}
	s.source.Mirror.logins = readLogins(root)
	s.sticky = true
	s.fail("Release", func(w http.ResponseWriter, r *http.Request, content []byte) {
		if user, password, _ := r.BasicAuth(); user != "bob" || password != "secret" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		w.Write(content)
	})
	if _, err := s.snapshot(t); err != nil {
		t.Error(err)
	}
	for address, want := range map[string]string{
		"https://a.example/x":       "one",
		"https://a.example:8443/x":  "two",
		"https://b.example/deep/x":  "three",
		"https://b.example/deeper":  "",
		"http://a.example/x":        "",
		"https://a.example.evil/x":  "",
		"https://b.example/../deep": "three",
	} {
		u, err := url.Parse(address)
		if err != nil {
			t.Fatal(err)
		}
		got := findLogin(
			parseLogins(
				"machine a.example login one machine a.example:8443 login two machine b.example/deep/ login three",
			),
			u,
		)
		if got == nil && want != "" || got != nil && got.user != want {
			t.Errorf("%s: %+v, want %q", address, got, want)
		}
	}
}

func FuzzLogins(f *testing.F) {
	f.Add("machine https://a.example/x login one password two", "https://a.example/x/y")
	f.Add("login\n#\nmachine", "http://a")
	f.Fuzz(func(t *testing.T, text, address string) {
		u, err := url.Parse(address)
		if err != nil {
			return
		}
		if l := findLogin(parseLogins(text), u); l != nil && u.Scheme == "http" &&
			!strings.HasPrefix(l.machine, "http://") {
			t.Errorf("%q goes over http to %s", l.machine, u)
		}
	})
}

// TestFindMirrorLogins: the logins of this computer's apt count whoever names the mirror.
func TestFindMirrorLogins(t *testing.T) {
	root := fstest.MapFS{"etc/apt/auth.conf": {Data: []byte("machine a.example login one"), Mode: os.ModePerm}}
	if m, err := FindMirror(debian(), "http://m.example/debian", noEnvironment, root); err != nil ||
		len(m.logins) != 1 {
		t.Errorf("%+v, %v", m, err)
	}
}

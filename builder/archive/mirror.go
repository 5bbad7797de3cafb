package archive

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"slices"
	"strings"

	"roost/builder/distribution"
)

// Mirror lists the base URLs of a distribution's archive in order of preference. Security suites have their own.
type Mirror struct {
	Main     []*url.URL
	Security []*url.URL
	Vendors  map[string]*url.URL // third-party archives by their names in the recipe

	apt    aptConfig // proxy settings, if the mirror came from the host's apt configuration
	logins []login   // credentials from the host's apt configuration
}

// Bases returns the base URLs that serve suite.
func (m Mirror) Bases(suite string) []*url.URL {
	if u, ok := m.Vendors[suite]; ok {
		return []*url.URL{u}
	}
	if strings.HasSuffix(suite, "-security") {
		return m.Security
	}
	return m.Main
}

// AddVendors sets the URLs of third-party archives by their names in the recipe.
func (m *Mirror) AddVendors(urls map[string]string) error {
	m.Vendors = map[string]*url.URL{} // a new map, because copies of m may share the old one
	for name, address := range urls {
		u, err := parseBase(address)
		if err != nil {
			return fmt.Errorf("cannot use archive %s: %w", name, err)
		}
		m.Vendors[name] = u
	}
	return nil
}

// ParseMirror parses the value of --mirror or ROOST_MIRROR: base URLs separated by spaces or commas. A URL with a
// directory debian-security, or one written as security=URL, serves the security suites. If there is none, they come
// from the sibling debian-security of each main URL.
func ParseMirror(s string) (Mirror, error) {
	var m Mirror
	for _, word := range strings.FieldsFunc(s, func(r rune) bool {
		return r == ' ' || r == ',' ||
			r == '\t' || r == '\n'
	}) {
		word, marked := strings.CutPrefix(word, "security=")
		u, err := parseBase(word)
		if err != nil {
			return Mirror{}, fmt.Errorf("cannot use mirror: %w", err)
		}
		if marked || hasSegment(u, "debian-security") {
			m.Security = append(m.Security, u)
		} else {
			m.Main = append(m.Main, u)
		}
	}
	if len(m.Main) == 0 {
		return Mirror{}, errors.New("cannot use mirror: it has no base URL such as http://HOST/debian")
	}
	return m.withSecurity(), nil
}

func parseBase(s string) (*url.URL, error) {
	u, err := url.Parse(strings.TrimRight(s, "/"))
	if err != nil {
		return nil, errors.New("it is not a URL") // the cause could expose a password
	}
	if u.Scheme == "" && u.Host == "" && strings.HasPrefix(u.Path, "/") {
		return nil, fmt.Errorf("%s is not a URL; for a directory, write file://%[1]s", u.Path)
	}
	if (u.Scheme != "http" && u.Scheme != "https" || u.Host == "") && (u.Scheme != "file" || u.Path == "") {
		return nil, fmt.Errorf("%s is not an http, https or file URL", u.Redacted())
	}
	if u.RawQuery != "" || u.Fragment != "" {
		return nil, fmt.Errorf("%s has a query or a fragment", u.Redacted())
	}
	return u, nil
}

// withSecurity derives missing security bases. A base without a directory named debian serves both.
func (m Mirror) withSecurity() Mirror {
	if len(m.Security) > 0 {
		return m
	}
	for _, u := range m.Main {
		parts := strings.Split(u.Path, "/")
		for i, part := range slices.Backward(parts) {
			if part == "debian" {
				parts[i] = "debian-security"
				break
			}
		}
		sibling := *u
		sibling.Path = strings.Join(parts, "/")
		sibling.RawPath = ""
		m.Security = append(m.Security, &sibling)
	}
	return m
}

func hasSegment(u *url.URL, name string) bool {
	return slices.Contains(strings.Split(u.Path, "/"), name)
}

// FindMirror returns the mirror to use: flag if it is not empty, else ROOST_MIRROR, else the mirror in the apt
// configuration under root (os.DirFS("/") outside tests).
func FindMirror(d distribution.Distribution, flag string, getenv func(string) string, root fs.FS) (Mirror, error) {
	m, err := findMirror(d, flag, getenv, root)
	m.logins = readLogins(root)
	return m, err
}

func findMirror(d distribution.Distribution, flag string, getenv func(string) string, root fs.FS) (Mirror, error) {
	if flag != "" {
		return ParseMirror(flag)
	}
	if env := getenv("ROOST_MIRROR"); env != "" {
		m, err := ParseMirror(env)
		if err != nil {
			return m, fmt.Errorf("ROOST_MIRROR: %w", err)
		}
		return m, nil
	}
	m, err := aptMirror(d, root, fetchList)
	if err != nil {
		return m, fmt.Errorf("cannot find a mirror of %s: %w; set one with --mirror or ROOST_MIRROR", d.Title, err)
	}
	return m, nil
}

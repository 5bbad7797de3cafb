package archive

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/builder/deb"
	"roost/builder/distribution"
	"roost/images/download"
)

// aptSource is one entry of apt's sources: a base URL and a suite.
type aptSource struct {
	base, suite string
	signedBy    string
}

// aptMirror collects a distribution's base URLs from the host's apt sources (sources.list(5)), and reads remote mirror
// lists with fetch. It skips unreadable files, because a third party's broken file must not stop a build.
func aptMirror(
	d distribution.Distribution, root fs.FS, fetch func(aptConfig, *url.URL) ([]byte, error),
) (Mirror, error) {
	config := readAptConfig(root)
	var sources []aptSource
	if text, err := fs.ReadFile(root, "etc/apt/sources.list"); err == nil {
		sources = append(sources, parseOneLine(string(text))...)
	}
	entries, _ := fs.ReadDir(root, "etc/apt/sources.list.d")
	for _, entry := range entries {
		text, err := fs.ReadFile(root, path.Join("etc/apt/sources.list.d", entry.Name()))
		switch {
		case err != nil:
		case strings.HasSuffix(entry.Name(), ".list"):
			sources = append(sources, parseOneLine(string(text))...)
		case strings.HasSuffix(entry.Name(), ".sources"):
			sources = append(sources, parseDeb822Sources(text)...)
		}
	}
	m := Mirror{apt: config}
	var unread error
	lists := map[string][]string{}
	for _, s := range sources {
		if !strings.HasPrefix(s.base, "mirror") {
			continue
		}
		if _, done := lists[s.base]; !done {
			text, err := readList(root, config, s.base, fetch)
			unread = errors.Join(unread, err)
			lists[s.base] = parseList(string(text))
		}
	}
	for _, s := range expand(sources, lists) {
		u, err := parseBase(s.base)
		if err != nil || !s.belongsTo(d, u) {
			continue
		}
		list := &m.Main
		if strings.HasSuffix(s.suite, "-security") || hasSegment(u, "debian-security") {
			list = &m.Security
		}
		if !slices.ContainsFunc(*list, func(have *url.URL) bool { return *have == *u }) {
			*list = append(*list, u)
		}
	}
	if len(m.Main) == 0 && unread != nil {
		return m, unread
	}
	if len(m.Main) == 0 {
		return m, errors.New("this host's apt sources list none")
	}
	return m.withSecurity(), nil
}

// belongsTo reports whether a source is the distribution's own: by its signing key, or by one of its suite names under
// one of the usual mirror directories.
func (s aptSource) belongsTo(d distribution.Distribution, u *url.URL) bool {
	if strings.Contains(s.signedBy, d.Name+"-archive") {
		return true
	}
	stem, _, _ := strings.Cut(s.suite, "-")
	stem, _, _ = strings.Cut(stem, "/")
	return slices.Contains(d.Codenames, stem) &&
		slices.ContainsFunc(d.Directories, func(name string) bool { return hasSegment(u, name) })
}

// parseOneLine parses the form "deb [options] URI suite components".
func parseOneLine(text string) []aptSource {
	var all []aptSource
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		rest, ok := strings.CutPrefix(strings.TrimSpace(line), "deb")
		if !ok || rest == "" || !strings.ContainsAny(rest[:1], " \t") {
			continue
		}
		rest = strings.TrimSpace(rest)
		var options string
		if strings.HasPrefix(rest, "[") {
			options, rest, ok = strings.Cut(rest[1:], "]")
			if !ok {
				continue
			}
		}
		if words := strings.Fields(rest); len(words) >= 2 {
			all = append(all, aptSource{base: words[0], suite: words[1], signedBy: options})
		}
	}
	return all
}

// parseDeb822Sources parses *.sources files.
func parseDeb822Sources(text []byte) []aptSource {
	paragraphs, err := deb.ParseParagraphs(text)
	if err != nil {
		return nil
	}
	var all []aptSource
	for _, p := range paragraphs {
		if isOff(p.Get("Enabled")) || !slices.Contains(strings.Fields(p.Get("Types")), "deb") {
			continue
		}
		for _, base := range strings.Fields(p.Get("URIs")) {
			for _, suite := range strings.Fields(p.Get("Suites")) {
				all = append(all, aptSource{base, suite, p.Get("Signed-By")})
			}
		}
	}
	return all
}

// isOff reports whether apt treats a value as false (StringToBool in apt-pkg/contrib/strutl.cc).
func isOff(value string) bool {
	return slices.Contains(
		[]string{"no", "false", "without", "off", "disable", "0"},
		strings.ToLower(strings.TrimSpace(value)),
	)
}

// maxList bounds a list of mirrors in bytes.
const maxList = 1 << 20

// readList reads the mirror list at a URI (apt-transport-mirror(1)): mirror+file:/PATH, mirror+http://…, or
// mirror://….
func readList(
	root fs.FS, config aptConfig, base string, fetch func(aptConfig, *url.URL) ([]byte, error),
) ([]byte, error) {
	address, named := strings.CutPrefix(base, "mirror+")
	if !named {
		address = "http" + strings.TrimPrefix(base, "mirror")
	}
	u, err := url.Parse(address)
	if err != nil {
		// the cause could expose a password
		return nil, errors.New("apt's sources have a mirror list with an invalid URL")
	}
	var text []byte
	switch u.Scheme {
	case "file":
		text, err = fs.ReadFile(root, strings.Trim(path.Clean(u.Path), "/"))
	case "http", "https":
		text, err = fetch(config, u)
	default:
		err = errors.New("it is not an http, https or file URL")
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read apt's mirror list %s: %w", u.Redacted(), err)
	}
	return text, nil
}

// parseList returns the URIs of a mirror list in priority order. Each line has a URI and tab-separated metadata.
func parseList(text string) []string {
	type entry struct {
		uri      string
		priority int
	}
	var all []entry
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		e := entry{words[0], math.MaxInt}
		for _, word := range words[1:] {
			if n, err := strconv.Atoi(strings.TrimPrefix(word, "priority:")); err == nil &&
				strings.HasPrefix(word, "priority:") {
				e.priority = n
			}
		}
		all = append(all, e)
	}
	slices.SortStableFunc(all, func(a, b entry) int { return cmp.Compare(a.priority, b.priority) })
	uris := make([]string, len(all))
	for i, e := range all {
		uris[i] = e.uri
	}
	return uris
}

// expand replaces each source that refers to a mirror list with the list's mirrors.
func expand(sources []aptSource, lists map[string][]string) (all []aptSource) {
	for _, s := range sources {
		list, ok := lists[s.base]
		if !ok {
			all = append(all, s)
			continue
		}
		for _, base := range list {
			all = append(all, aptSource{base, s.suite, s.signedBy})
		}
	}
	return all
}

// fetchList reads a list of mirrors from the network.
func fetchList(config aptConfig, u *url.URL) ([]byte, error) {
	client := http.Client{
		Timeout:       15 * time.Second,
		CheckRedirect: checkRedirect,
		Transport:     &http.Transport{Proxy: config.proxy, DisableKeepAlives: true},
	}
	response, err := client.Get(u.String())
	if err != nil {
		var wrapped *url.Error
		if errors.As(err, &wrapped) { // it repeats the URL
			err = wrapped.Err
		}
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, &download.StatusError{Code: response.StatusCode}
	}
	return io.ReadAll(io.LimitReader(response.Body, maxList))
}

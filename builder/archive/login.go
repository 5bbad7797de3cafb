package archive

import (
	"io/fs"
	"net/url"
	"path"
	"slices"
	"strings"
)

// login is a set of credentials for an archive (apt_auth.conf(5)).
type login struct {
	machine        string // [SCHEME://]HOST[:PORT][/PATH]
	user, password string
}

// readLogins reads apt's auth.conf and the files in auth.conf.d, in apt's order. It skips unreadable files.
func readLogins(root fs.FS) (all []login) {
	names := []string{"etc/apt/auth.conf"}
	more, _ := fs.Glob(root, "etc/apt/auth.conf.d/*.conf")
	for _, name := range append(names, more...) {
		if text, err := fs.ReadFile(root, name); err == nil {
			all = append(all, parseLogins(string(text))...)
		}
	}
	return all
}

// parseLogins parses pairs of a keyword (machine, login or password) and its value.
func parseLogins(text string) (all []login) {
	var words []string
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(strings.TrimSpace(line), "#") {
			words = append(words, strings.Fields(line)...)
		}
	}
	for pair := range slices.Chunk(words, 2) {
		switch {
		case len(pair) < 2:
		case pair[0] == "machine":
			all = append(all, login{machine: pair[1]})
		case len(all) == 0:
		case pair[0] == "login":
			all[len(all)-1].user = pair[1]
		case pair[0] == "password":
			all[len(all)-1].password = pair[1]
		}
	}
	return all
}

// findLogin returns the first login for a URL, or nil. A login without a scheme applies only to https, because http
// would expose it.
func findLogin(all []login, u *url.URL) *login {
	for i, l := range all {
		scheme, machine, ok := strings.Cut(l.machine, "://")
		if !ok {
			scheme = "https"
			machine = l.machine
		}
		host, below, _ := strings.Cut(machine, "/")
		below = strings.TrimSuffix(below, "/")
		file := strings.TrimPrefix(path.Clean("/"+u.Path), "/")
		if scheme == u.Scheme && (host == u.Host || host == u.Hostname() && u.Port() == "") &&
			(below == "" || file == below || strings.HasPrefix(file, below+"/")) {
			return &all[i]
		}
	}
	return nil
}

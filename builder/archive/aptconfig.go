package archive

import (
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"strings"
)

// aptConfig holds the settings of apt.conf(5) by lowercase name, with "::" between the parts. A later value replaces
// an earlier one.
type aptConfig map[string]string

// readAptConfig reads the files that apt reads, in its order.
func readAptConfig(root fs.FS) aptConfig {
	config := aptConfig{}
	entries, _ := fs.ReadDir(root, "etc/apt/apt.conf.d")
	for _, entry := range entries {
		if name := entry.Name(); !strings.HasPrefix(name, ".") && (path.Ext(name) == "" || path.Ext(name) == ".conf") {
			if text, err := fs.ReadFile(root, path.Join("etc/apt/apt.conf.d", name)); err == nil {
				config.read(string(text))
			}
		}
	}
	if text, err := fs.ReadFile(root, "etc/apt/apt.conf"); err == nil {
		config.read(string(text))
	}
	return config
}

// read parses both syntaxes of apt.conf: A::B "value"; and A { B "value"; };. It skips anything else.
func (c aptConfig) read(text string) {
	var scope, words []string
	value := func() {
		if len(words) >= 2 {
			name := strings.Join(append(append([]string{}, scope...), words[0]), "::")
			c[strings.ToLower(name)] = words[1]
		}
		words = nil
	}
	for _, t := range aptTokens(text) {
		switch {
		case t.quoted:
			words = append(words, t.text)
		case t.text == ";":
			value()
		case t.text == "{":
			scope = append(scope, strings.Join(words, "::"))
			words = nil
		case t.text == "}":
			value()
			scope = scope[:max(0, len(scope)-1)]
		default:
			words = append(words, t.text)
		}
	}
	value()
}

type aptToken struct {
	text   string
	quoted bool
}

// aptTokens splits text into words, quoted words and the punctuation { } ;, and drops comments.
func aptTokens(text string) (all []aptToken) {
	for len(text) > 0 {
		switch {
		case strings.ContainsRune(" \t\r\n", rune(text[0])):
			text = text[1:]
		case strings.HasPrefix(text, "/*"):
			_, text, _ = strings.Cut(text, "*/")
		case strings.HasPrefix(text, "//"), text[0] == '#':
			_, text, _ = strings.Cut(text, "\n")
		case text[0] == '"':
			var word string
			word, text, _ = strings.Cut(text[1:], `"`)
			all = append(all, aptToken{word, true})
		case strings.ContainsRune("{};", rune(text[0])):
			all = append(all, aptToken{text: text[:1]})
			text = text[1:]
		default:
			end := strings.IndexAny(text, " \t\r\n\"{};")
			if end < 0 {
				end = len(text)
			}
			all = append(all, aptToken{text: text[:end]})
			text = text[end:]
		}
	}
	return all
}

// proxy returns the proxy for a request. As in apt, the environment takes precedence over apt's per-host and global
// settings.
func (c aptConfig) proxy(r *http.Request) (*url.URL, error) {
	u, err := http.ProxyFromEnvironment(r)
	if u != nil || err != nil {
		return u, err
	}
	for _, name := range []string{r.URL.Scheme + "_proxy", strings.ToUpper(r.URL.Scheme) + "_PROXY"} {
		if os.Getenv(name) != "" { // so no_proxy excludes the host
			return nil, nil
		}
	}
	for _, key := range []string{r.URL.Scheme + "::proxy::" + r.URL.Hostname(), r.URL.Scheme + "::proxy",
		"http::proxy::" + r.URL.Hostname(), "http::proxy"} {
		switch value := c["acquire::"+strings.ToLower(key)]; {
		case strings.EqualFold(value, "direct"):
			return nil, nil
		case value != "":
			return url.Parse(value)
		}
	}
	return nil, nil
}

package spec

import (
	"fmt"
	"maps"
	"regexp"
	"strings"
)

// The user information and the query of a URL are write-only secrets: servers accept passwords and signatures in both.

// hiddenPart replaces each of them.
const hiddenPart = "(redacted)"

var urlScheme = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*://`)

// RedactURL returns a URL with "(redacted)" in place of its user information and its query. It returns any other text
// unchanged.
func RedactURL(text string) string {
	scheme := urlScheme.FindString(text)
	if scheme == "" {
		return text
	}
	location, _, hasQuery := strings.Cut(text[len(scheme):], "?")
	authority, _, _ := strings.Cut(location, "/")
	if at := strings.LastIndex(authority, "@"); at >= 0 {
		location = hiddenPart + location[at:]
	}
	if hasQuery {
		location += "?" + hiddenPart
	}
	return scheme + location
}

// public returns the settings with redacted URLs. o may be nil.
func (o *OpenStack) public() *OpenStack {
	if o == nil {
		return nil
	}
	out := *o
	out.Images = maps.Clone(o.Images)
	for name, image := range out.Images {
		image.URL = RedactURL(image.URL)
		out.Images[name] = image
	}
	return &out
}

// keepURLs takes each redacted URL from have. It never sends stored credentials to another location. Both may be nil.
func (o *OpenStack) keepURLs(have *OpenStack) (*OpenStack, error) {
	if o == nil {
		return nil, nil
	}
	out := *o
	out.Images = maps.Clone(o.Images)
	for name, image := range out.Images {
		if !strings.Contains(image.URL, hiddenPart) {
			continue
		}
		if have == nil || image.URL != RedactURL(have.Images[name].URL) {
			return nil, fmt.Errorf("cannot use image %s of OpenStack: its URL is new, but redacted; write it with "+
				"its credentials", name)
		}
		image.URL = have.Images[name].URL
		out.Images[name] = image
	}
	return &out, nil
}

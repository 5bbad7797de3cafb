package spec

import (
	"net/url"
	"testing"
)

func TestRedactURL(t *testing.T) {
	for text, want := range map[string]string{
		"https://ann:p@ss@host/a@b?sig=x#y": "https://(redacted)@host/a@b?(redacted)",
		"http://host?token=a@b":             "http://host?(redacted)",
		"https://host/a b?sig=x":            "https://host/a b?(redacted)",
		"https://host:8443/a":               "https://host:8443/a",
		"is it ann@host?":                   "is it ann@host?",
	} {
		if got := RedactURL(text); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func FuzzRedactURL(f *testing.F) {
	f.Add("https://ann:secret@host/a?sig=x")
	f.Fuzz(func(t *testing.T, text string) {
		if u, err := url.Parse(text); err != nil || u.Scheme == "" || u.Host == "" {
			return
		}
		u, err := url.Parse(RedactURL(text))
		if err != nil {
			t.Fatalf("%q is no longer a URL: %v", text, err)
		}
		_, hasPassword := u.User.Password()
		if hasPassword || u.User != nil && u.User.Username() != hiddenPart ||
			u.RawQuery != "" && u.RawQuery != hiddenPart {
			t.Errorf("%q became %q", text, u)
		}
	})
}

func TestKeepURLs(t *testing.T) {
	const stored = "https://ann:secret@host/a?sig=x"
	with := func(name, location string) *OpenStack {
		return &OpenStack{Images: map[string]cloudImage{name: {URL: location}}}
	}
	have := with("a", stored)
	shown := have.public().Images["a"].URL
	if shown != "https://(redacted)@host/a?(redacted)" || have.Images["a"].URL != stored {
		t.Fatalf("shown as %s, stored as %s", shown, have.Images["a"].URL)
	}
	for _, c := range []struct{ name, sent, want string }{
		{"a", shown, stored},
		{"a", "https://host/a", "https://host/a"},
		{"a", "https://bob:new@host/a", "https://bob:new@host/a"},
		{"a", "https://(redacted)@elsewhere/a?(redacted)", ""},
		{"b", shown, ""},
	} {
		kept, err := with(c.name, c.sent).keepURLs(have)
		if (err != nil) != (c.want == "") || err == nil && kept.Images[c.name].URL != c.want {
			t.Errorf("%+v: got %+v, %v", c, kept, err)
		}
	}
}

package support

import (
	"regexp/syntax"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// secrets are examples of each kind that a site has, as programs write them.
func secrets() map[string]string {
	return map[string]string{
		"password of OpenStack": "3f9a1c0d5b7e4f6a8b2c1d0e9f8a7b6c5d4e3f2a1b0c9d8e7f6a5b4c3d2e1f0a",
		"key of Ceph":           "AQBvZ2hpamtsbRAA0123456789abcdefghijkl==",
		"token of an account":   "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJzeXN0ZW06c2EifQ.c2lnbmF0dXJlMTIzNDU2Nzg5MA",
		"key of keystone":       "cJ8q7H4kzv0nX2mP5tR9wY1bE6uA3sD_fG-hK7jL0o8=",
		"random text":           "7XQJ5ZB2N4KLMVWT3RSYUHGE6A",
	}
}

func TestScrub(t *testing.T) {
	for name, secret := range secrets() {
		for _, line := range []string{
			"cannot log in with %s", "key=%s;", "amqp://nova:%s@10.0.0.1:5671/", "nova-%s", `{"auth": "%s"}`, "%s",
		} {
			if got := Scrub(strings.ReplaceAll(line, "%s", secret)); strings.Contains(got, secret) ||
				strings.Contains(got, secret[:20]) {
				t.Errorf("%s: %s", name, got)
			}
		}
	}
	for _, line := range []string{
		"password=hunter2", `"password": "hunter2"`, `{\"password\":\"hunter2\"}`, "Password: hunter2",
		"the password is hunter2", "--password hunter2",
		"mysql://root:hunter2@db/", "https://hunter2@host/", "Authorization: Basic hunter2",
		"Authorization: Bearer hunter2 x", "X-Auth-Token: hunter2",
		"secret_key = 'hunter2'", "-----BEGIN EC PRIVATE KEY-----\nhunter2\n-----END EC PRIVATE KEY-----",
		"-----BEGIN PRIVATE KEY-----\nhunter2", "api-key=hunter2&x=1", "client_secret=hunter2",
		`Get "https://host/a?v=1&sig=hunter2": EOF`,
	} {
		if got := Scrub(line); strings.Contains(got, "hunter2") {
			t.Errorf("%q became %q", line, got)
		}
	}
	for _, line := range []string{
		"kubelet.service: Main process exited, code=exited, status=1/FAILURE",
		"release sha256:9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08 failed",
		"host 6c6f0000-0000-4000-8000-000000000001 is offline",
		"cannot open /var/lib/containerd/io.containerd.metadata.v1.bolt/meta.db",
	} {
		if got := Scrub(line); got != line {
			t.Errorf("%q became %q", line, got)
		}
	}
}

// examples returns a text for each path through an expression.
func examples(e *syntax.Regexp) (texts []string) {
	switch e.Op {
	case syntax.OpLiteral:
		return []string{string(e.Rune)}
	case syntax.OpCharClass:
		return []string{string(e.Rune[0])}
	case syntax.OpQuest:
		return append(examples(e.Sub[0]), "")
	case syntax.OpAlternate, syntax.OpCapture, syntax.OpPlus:
		for _, sub := range e.Sub {
			texts = append(texts, examples(sub)...)
		}
		return texts
	}
	texts = []string{""}
	for _, sub := range e.Sub {
		var longer []string
		for _, start := range texts {
			for _, end := range examples(sub) {
				longer = append(longer, start+end)
			}
		}
		texts = longer
	}
	return texts
}

func TestShortcutMissesNoName(t *testing.T) {
	e, err := syntax.Parse(secretNames+"|"+schemes.String(), syntax.Perl)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range append(examples(e), "PASSWORD", "\u017fecret", "to\u212aen") {
		if !mayNameSecret(text) {
			t.Errorf("a secret after %q is not redacted", text)
		}
	}
}

// TestRecords has each type of the configuration that holds a secret.
func TestRecords(t *testing.T) {
	config := spec.SiteConfig{Backup: &spec.BackupTarget{S3: &spec.S3Bucket{AccessKey: "hunter2", Password: "hunter2"}}}
	config.Kubernetes = &spec.Kubernetes{
		Registries: []spec.Registry{{Name: "a.b", Username: "bob", Password: "hunter2"}},
	}
	host := api.Host{
		Name: "worker-0",
		Software: api.Software{
			Failures: []api.Failure{{Reason: "x", Log: []string{"nova: password=hunter2", "token=hunter2"}}}},
		HostHardware:  api.HostHardware{Serial: "S3Z1NB0K123456X"},
		HostAdmission: api.HostAdmission{Fingerprint: "sha256:ab"},
	}
	for _, value := range []any{config, host, api.Credentials{Secrets: map[string][]byte{"a": []byte("hunter2")}}} {
		text, err := encode(value)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(text), "hunter2") || strings.Contains(string(text), "aHVudGVyMg") {
			t.Errorf("%T tells a secret:\n%s", value, text)
		}
		if h, ok := value.(api.Host); ok &&
			(!strings.Contains(string(text), h.Serial) || !strings.Contains(string(text), "sha256:ab")) {
			t.Errorf("a host without what identifies it:\n%s", text)
		}
	}
}

func FuzzScrub(f *testing.F) {
	f.Add("password=hunter2 -----BEGIN PRIVATE KEY-----")
	f.Fuzz(func(t *testing.T, text string) {
		if secret := secrets()["password of OpenStack"]; strings.Contains(Scrub(text+" "+secret), secret) {
			t.Errorf("%q hides a secret from Scrub", text)
		}
	})
}

package api

import (
	"strings"
	"testing"
)

func TestReceiver(t *testing.T) {
	good := Receiver{
		Name: "on-call", Type: Webhook, URL: "https://alarms.example.org:8443/hunter2?a=hunter2", Secret: "hunter2",
	}
	if err := good.Validate(); err != nil {
		t.Fatal(err)
	}
	if p := good.Public(); p.Address != "https://alarms.example.org:8443" || p.URL+p.Secret != "" {
		t.Errorf("people see %+v", p)
	}
	for name, test := range map[string]struct {
		change func(*Receiver)
		want   string
	}{
		"no name":           {func(r *Receiver) { r.Name = "" }, "want a name"},
		"a path as name":    {func(r *Receiver) { r.Name = "a/b" }, "want a name"},
		"an unknown type":   {func(r *Receiver) { r.Type = "pigeon" }, `"pigeon" is not a type`},
		"no URL":            {func(r *Receiver) { r.URL = "" }, "want its URL"},
		"a file":            {func(r *Receiver) { r.URL = "file:///hunter2" }, "want its URL"},
		"a malformed URL":   {func(r *Receiver) { r.URL = "https://h/%zzhunter2" }, "want its URL"},
		"a password in it":  {func(r *Receiver) { r.URL = "https://u:hunter2@h/" }, "want its URL"},
		"an unknown level":  {func(r *Receiver) { r.Severity = "severe" }, `"severe" is not a severity`},
		"a bad authority":   {func(r *Receiver) { r.Authority = "x" }, "no PEM certificate"},
		"a secret of lines": {func(r *Receiver) { r.Secret = "hunter2\nx" }, "a secret of one line"},
		"a token in clear": {func(r *Receiver) {
			r.Type = Ntfy
			r.URL = "http://h/alarms"
		}, "sent in clear text"},
		"a relay with path": {func(r *Receiver) {
			r.Type = Mail
			r.URL = "smtp://h/hunter2"
		}, "smtp://HOST"},
		"letters to nobody": {func(r *Receiver) {
			r.Type = Mail
			r.URL = "smtp://h"
			r.User = "u"
		}, "recipient addresses"},
		"a bad address": {func(r *Receiver) {
			r.Type = Mail
			r.URL = "smtp://h"
			r.User = "u"
			r.To = []string{"a@b\r\nBcc: c@d"}
		}, "is not an address"},
		"letters by SNMP": {func(r *Receiver) {
			r.Type = SNMP
			r.URL = "snmp://h"
			r.To = []string{"a@b"}
		}, "only receivers of type mail"},
		"a signed heartbeat": {func(r *Receiver) { r.Type = Heartbeat }, "takes no secret"},
	} {
		r := good
		test.change(&r)
		err := r.Validate()
		if err == nil || !strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), "hunter") {
			t.Errorf("%s: %v, want %q", name, err, test.want)
		}
	}
}

package ups

import (
	"encoding/json"
	"io"
	"slices"
	"strings"
	"testing"
	"unicode"
)

func TestStatus(t *testing.T) {
	for text, want := range map[string]string{
		"ups.status=OL CHRG;battery.charge=99.5;battery.runtime=1290;ups.load=23": "on mains, 99 % charged, runtime 21m30s, load 23 %",

		"ups.status=ALARM OB DISCHRG LB RB": "on battery, battery low, battery worn",
		"ups.status=OL DISCHRG":             "on mains",
		"ups.status=BYPASS":                 "on mains",
		"ups.status=OB;battery.runtime=-1;battery.charge=NaN;ups.load=": "on battery",
		"ups.status=WAIT": `no contact: the driver reports the status "WAIT"`,
	} {
		variables := map[string]string{}
		for pair := range strings.SplitSeq(text, ";") {
			name, value, _ := strings.Cut(pair, "=")
			variables[name] = value
		}
		if u := statusOf(variables); u.String() != want {
			t.Errorf("%s: %s, want %s", text, &u, want)
		}
	}
}

func TestEndlessResponse(t *testing.T) {
	text := "BEGIN LIST VAR ups\n" + strings.Repeat("VAR ups a \"b\"\n", maxResponses/10) + "END LIST VAR ups\n"
	if _, err := newConn(strings.NewReader(text), io.Discard, "ups").list("VAR"); err == nil {
		t.Error("a response above the limit is accepted")
	}
}

func FuzzResponse(f *testing.F) {
	f.Add("BEGIN LIST VAR ups\nVAR ups ups.status \"OB LB\"\nVAR ups ups.model \"a \\\"b\\\" \x1b\"\nEND LIST VAR ups\n")
	f.Add("ERR DATA-STALE\n")
	f.Add("\"\\")
	f.Fuzz(func(t *testing.T, text string) {
		if words := split("A " + quote(text)); !slices.Equal(words, []string{"A", text}) {
			t.Errorf("the quoted text is read as %q", words)
		}
		variables, err := newConn(strings.NewReader(text), io.Discard, "ups").list("VAR")
		u := statusOf(variables)
		if err != nil {
			u = unknown(explain(err))
		}
		if _, err := json.Marshal(u); err != nil || strings.ContainsFunc(u.String()+u.Model, unicode.IsControl) {
			t.Errorf("the status is %q of %q: %v", &u, u.Model, err)
		}
	})
}

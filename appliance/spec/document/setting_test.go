package document

import (
	"encoding/json"
	"strings"
	"testing"
)

type settings struct {
	DNS        []string          `json:"dns,omitempty"`
	Interfaces []port            `json:"interfaces,omitempty"`
	Flavors    map[string]flavor `json:"flavors,omitempty"`
	Sysctl     map[string]string `json:"sysctl,omitempty"`
	Proxy      *account          `json:"proxy,omitempty"`
}

type account struct {
	User     string `json:"user,omitempty"`
	Password string `json:"password,omitempty"`
}

func TestSetAndUnset(t *testing.T) {
	for _, test := range []struct{ before, change, want string }{
		{"{}", "dns=10.0.0.1, 10.0.0.2", `{"dns":["10.0.0.1","10.0.0.2"]}`},
		{"{}", "DNS=['a,b']", `{"dns":["a,b"]}`},
		{"{}", "dns<a,b\r\n\r\n# comment\r\nc\r\n", `{"dns":["a,b","c"]}`},
		{"dns: [a]", "dns.1=b", `{"dns":["a","b"]}`},
		{"dns: [a, b]", "dns.0", `{"dns":["b"]}`},
		{"dns: [a]", "dns.2=b", "dns is a list of length 1"},
		{"{}", "sysctl.vm.swappiness=010", `{"sysctl":{"vm.swappiness":"010"}}`},
		{"sysctl: {a.b: 1, a.c: 2}", "sysctl.a.b", `{"sysctl":{"a.c":"2"}}`},
		{"{}", "flavors.bond0.100.cpus=2", `{"flavors":{"bond0.100":{"cpus":2}}}`},
		{"{}", "flavors.m1.small.cpus=2", `{"flavors":{"m1.small":{"cpus":2}}}`},
		{"flavors: {m1: {}, m1.small: {}}", "flavors.m1.small", `{"flavors":{"m1":{"cpus":0}}}`},
		{"{}", "flavors.big.cpu=2", `unknown field "cpu"; did you mean cpus?`},
		{"{}", "flavors.big.cpus=two", `cpus is "two"; want a number`},
		{"{}", "flavors.big.cpus=010", "octal"},
		{"{}", "flavors.big.cpus", "{}"},
		{"interfaces: [{mac: a}]", "interfaces.0.dhcp=yes", `"mac":"a","dhcp":true`},
		{"interfaces: [{mac: a}, {mac: 'b:c'}]", "interfaces.B:C.dhcp=yes", `"mac":"b:c","dhcp":true`},
		{"interfaces: [{mac: a}]", "interfaces.b:c.dhcp=yes", `null},{"mac":"b:c","dhcp":true`},
		{"{}", "interfaces.b:c={dhcp: true}", `"mac":"b:c","dhcp":true`},
		{"interfaces: [{mac: a}]", "interfaces.a", "{}"},
		{"interfaces: [{mac: a}]", "interfaces.b", `no item with the mac "b"`},
		{"interfaces: [{mac: a}]", "interfaces.a.dchp=yes", "are addresses, dhcp, mac"},
		{"{}", "proxy.user", "{}"},
		{"{}", "proxy.usr", "did you mean user?"},
		{"{}", "proxy.user.name=a", "user is a single value"},
		{"{}", "proxy.user=", "use unset"},
		{"{}", "proxy..user=a", "want a path"},
		{"{}", "proxy.user=!a: #b", `{"proxy":{"user":"!a: #b"}}`},
		{"{}", "proxy.Password=Winter", ErrSecret.Error()},
		{"{}", "proxy={user: a, password: Winter}", ErrSecret.Error()},
		{"{}", "proxy.password<!Winter \r\n", `{"proxy":{"password":"!Winter "}}`},
		{"{}", "proxy.password", "an omitted password is kept"},
	} {
		var s settings
		err := Read([]byte(test.before), &s)
		if err != nil {
			t.Fatal(err)
		}
		if path, text, found := strings.Cut(test.change, "="); found {
			err = Set(&s, path, text)
		} else {
			path, text, found = strings.Cut(test.change, "<")
			if found {
				err = SetFromFile(&s, path, []byte(text))
			} else {
				err = Unset(&s, path)
			}
		}
		got, _ := json.Marshal(s)
		if err != nil {
			got = []byte(err.Error())
		}
		if !strings.Contains(string(got), test.want) || test.want[0] == '{' && string(got) != test.want {
			t.Errorf("%q on %s: got %s, want %s", test.change, test.before, got, test.want)
		}
	}
}

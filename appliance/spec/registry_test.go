package spec

import (
	"strings"
	"testing"
)

func TestRegistry(t *testing.T) {
	for _, test := range []struct {
		list []Registry
		want string // in the error; empty: none
	}{
		{[]Registry{{Name: "10.77.0.1:5000", PlainHTTP: true}}, ""},
		{[]Registry{{Name: "docker.io", Mirrors: []string{"10.77.0.1:5000", "harbor/hub"}}}, ""},
		{
			[]Registry{{Name: "*", Mirrors: []string{"a.b:443"}}, {Name: "localhost", Username: "a", Password: "x:y"}},
			"",
		},
		{[]Registry{{Name: "docker.io"}, {Name: "docker.io"}}, "twice"},
		{[]Registry{{Name: "https://docker.io"}}, "want HOST or HOST:PORT"},
		{[]Registry{{Name: "../../x.y"}}, "want HOST or HOST:PORT"},
		{[]Registry{{Name: ""}}, "want HOST or HOST:PORT"},
		{[]Registry{{Name: "registry"}}, "registry:443"},
		{[]Registry{{Name: "docker.io", Mirrors: []string{"http://mirror.site"}}}, "without https://"},
		{[]Registry{{Name: "docker.io", Mirrors: []string{"mirror.site/../x"}}}, "want HOST[:PORT][/PATH]"},
		{[]Registry{{Name: "*"}}, "want mirrors"},
		{[]Registry{{Name: "*", Mirrors: []string{"a.b"}, PlainHTTP: true}}, "only mirrors"},
		{[]Registry{{Name: "a.b", Authority: "x"}}, "certificates in PEM"},
		{[]Registry{{Name: "a.b", Authority: "x", PlainHTTP: true}}, "leave out"},
		{[]Registry{{Name: "a.b", Password: "secret"}}, "needs a username"},
		{[]Registry{{Name: "a.b", Username: "a:b", Password: "secret"}}, "no colon"},
		{[]Registry{{Name: "a.b", Username: "a", Password: "secret\n"}}, "no control characters"},
	} {
		err := Kubernetes{Registries: test.list}.Validate(nil)
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%+v: got %v", test.list, err)
		}
		if err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("%v tells a password", err)
		}
	}
}

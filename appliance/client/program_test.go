package client

import (
	"fmt"
	"net/http"
	"runtime"
	"runtime/debug"
	"testing"
)

// TestProgram: what the toolchain writes into a file says which sources a program was built from.
func TestProgram(t *testing.T) {
	built := &debug.BuildInfo{
		GoVersion: "go1.26.8", Path: "roost/appliance/roostd", Main: debug.Module{Version: "v1.2.3"},
	}
	built.Settings = []debug.BuildSetting{
		{Key: "GOOS", Value: "linux"}, {Key: "GOARCH", Value: "amd64"},
		{Key: "vcs.revision", Value: "83cf8bc"}, {Key: "vcs.modified", Value: "true"},
	}
	want := Program{
		Name: "roostd", Version: "v1.2.3", Revision: "83cf8bc", Modified: true,
		Toolchain: "go1.26.8", Platform: "linux/amd64",
	}
	if got := describe(built); got != want {
		t.Errorf("got %+v", got)
	}
	if got := want.String(); got != "roostd v1.2.3 (commit 83cf8bc with changes, go1.26.8, linux/amd64)" {
		t.Errorf("got %q", got)
	}
	built.Main.Version = "(devel)" // built without version control
	if got := describe(built).UserAgent(); got != "roostd/devel (linux/amd64)" {
		t.Errorf("got %q", got)
	}
}

// TestUserAgent: a controller is told which program asks.
func TestUserAgent(t *testing.T) {
	a := newAuthority(t)
	asked := ""
	server := a.serve(ServerName, true, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked = r.UserAgent()
		fmt.Fprint(w, `{}`)
	}))
	c, err := New(Config{URL: server.URL, Root: a.pem()})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Site(t.Context()); err != nil {
		t.Fatal(err)
	}
	if want := "client.test/devel (" + runtime.GOOS + "/" + runtime.GOARCH + ")"; asked != want {
		t.Errorf("the server heard %q, want %q", asked, want)
	}
}

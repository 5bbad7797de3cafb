package console_test

import (
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/console"
	"roost/appliance/server"
)

// TestTypedActionsNeedRecentSignIn compares the console's destructive actions with the route table of the API.
func TestTypedActionsNeedRecentSignIn(t *testing.T) {
	site := server.New(server.Config{})
	old := &api.Session{Role: "admin", Begun: time.Now().Add(-13 * time.Hour)}
	calls := console.TypedCalls()
	if len(calls) == 0 {
		t.Fatal("no action asks for a typed name")
	}
	for _, c := range calls {
		if err := site.Permits(old, c.Method, c.Path, c.Body); !api.Denied.In(err) {
			t.Errorf("an old session may call %s %s with %+v: %v", c.Method, c.Path, c.Body, err)
		}
	}
}

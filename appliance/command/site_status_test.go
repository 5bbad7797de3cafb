package command

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
)

func TestStatusShowsUnreachableControllers(t *testing.T) {
	var out strings.Builder
	err := printControllers(&out, &api.SiteStatus{Store: &api.StoreStatus{Active: "a", Members: []api.Member{
		{Host: "a", Name: "controller-0", State: api.Voter},
		{Host: "b", Name: "controller-1", State: api.Voter, UnreachableSince: time.Now()},
		{Host: "c", Name: "controller-2", State: api.Learner, UnreachableSince: time.Now(), Reason: "it lags"},
	}}})
	want := `controller-0 +active .* -\ncontroller-1 +voter .* unreachable\ncontroller-2 .* unreachable; it lags\n`
	if err != nil || !regexp.MustCompile(want).MatchString(out.String()) {
		t.Errorf("got %v and\n%s", err, &out)
	}
}

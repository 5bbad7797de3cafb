package console

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
)

func TestUndoShowsTheLossFirst(t *testing.T) {
	h := broken()
	plan := &api.UndoPlan{
		Update: &api.Update{Hosts: []api.HostUpdate{{Name: "worker-0"}}}, Loses: true,
		Changes: []api.CloudChange{{Kind: "volume", ID: "7", Name: "data", Change: "created"}},
	}
	h.answers["POST /v1/updates/latest/undo"] = plan
	page := ask(h, "/updates/latest/undo").Body.String()
	seal := regexp.MustCompile(`name="seal" value="(\w+)"`).FindStringSubmatch(page)
	if seal == nil || !strings.Contains(page, "The volume data was created") {
		t.Fatalf("the page is %s", page)
	}
	form := url.Values{"seal": seal[1:], "typed": {h.answers["GET /v1/site"].(*api.Site).Name}}
	for _, name := range []string{"other", "data"} { // only the loss that was displayed is accepted
		plan.Changes[0].Name = name
		press(h, "/updates/latest/undo", form)
		if slices.Contains(h.calls, `POST /v1/updates/latest/undo {"acceptLoss":true}`) != (name == "data") {
			t.Errorf("with the volume %s, the calls are %q", name, h.calls)
		}
	}
}

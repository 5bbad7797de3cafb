package console

import (
	"net/http"
	"strings"

	"roost/appliance/api"
)

// forgetActions returns the ways to remove a host. Each has a forced variant.
func forgetActions() (list []action) {
	for _, v := range []struct {
		path, title, flag string
		want              api.ForgetRequest
	}{
		{"forget", "Forget {host}", "", api.ForgetRequest{}},
		{"drain", "Drain and forget {host}", " --drain", api.ForgetRequest{Drain: true}},
		{"reinstall", "Forget {host} and keep its disks", " --keep-disks", api.ForgetRequest{KeepDisks: true}},
	} {
		for _, force := range []bool{false, true} {
			want := v.want
			a := action{
				path: "/hosts/{host}/" + v.path, title: v.title, verb: "roost host forget {host}" + v.flag,
				back: "/hosts", call: "/v1/hosts/{host}/forget", typed: true, body: func(*page) any { return want },
				effect: func(p *page) (*effect, error) { return forgetEffect(p, v.path, want) },
			}
			want.Force = force
			if force {
				a.path += "/force"
				a.verb += " --force"
				a.title = "Force: " + strings.ToLower(a.title[:1]) + a.title[1:]
			}
			list = append(list, a)
		}
	}
	return list
}

func forgetEffect(p *page, request string, want api.ForgetRequest) (*effect, error) {
	h, err := p.Host()
	if err != nil {
		return nil, err
	}
	if h.Phase == api.Discovered && !h.IsFormer() {
		return &effect{
			Effects: []string{h.Name + " is removed from the list"},
			Undo:    "If the machine is still running, it enrolls again automatically.",
		}, nil
	}
	e := &effect{
		Effects: []string{h.Name + " loses access to the site. It gets no updates and is no longer monitored"},
		Lost:    []string{"its records in the site: overrides, inventory and membership"},
		Stays:   []string{"the data on its disks: nothing is wiped"},
		Undo:    "Boot it from the network and approve it as a new machine. It is reinstalled.",
	}
	switch osds := h.Data != nil && h.Data.OSDs > 0; {
	case want.Drain:
		e.WaitsFor = []string{"its workloads, data and roles to move to other hosts"}
		e.Undo = "Unlock it before the drain is complete."
		e.addEvictions(h)
	case osds && want.KeepDisks:
		e.Stays = append(e.Stays, "its OSDs, which a host with the same name adopts")
	case osds:
		e.Lost = append(e.Lost, "its OSDs: Ceph recreates their data from the other copies")
	}
	if h.Availability != api.Offline && !want.Drain {
		e.Stops = []string{"nothing at once: its workloads keep running without the site. Drain the host instead"}
	}
	var answer api.AdminResult
	dry := want
	dry.DryRun = true
	path := p.pathFor("/v1/hosts/%s/", "host") + "forget"
	if err := p.console.config.API.Call(p.ctx, p.session, http.MethodPost, path, dry, &answer); err != nil {
		return nil, err
	}
	e.addBlockers(p, request, answer.Blockers, want.Force)
	return e, nil
}

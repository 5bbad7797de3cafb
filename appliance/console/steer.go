package console

import "roost/appliance/api"

func pausing(p *page) (*effect, error) {
	u, err := p.OneUpdate()
	if err != nil {
		return nil, err
	}
	if u.State != api.Running {
		return &effect{Against: []string{"the update is " + string(u.State)}}, nil
	}
	// No host is named: the question would change with each host that starts, and be asked again.
	return &effect{
		Happens: []string{"hosts that have started finish, and restart into " + version(&u.Release)},
		Stays:   []string{"all other hosts keep the release that they run"},
		Undo:    "Resume the update at any time.",
	}, nil
}

func resuming(p *page) (*effect, error) {
	u, err := p.OneUpdate()
	if err != nil {
		return nil, err
	}
	e := &effect{Undo: "End the update at any time. Hosts that are done keep the release."}
	for _, h := range u.Hosts {
		switch h.State {
		case "failed":
			e.Happens = append(e.Happens,
				h.Name+" is left out, unless its failure was cleared with roost host clear "+h.Name)
		case "waiting":
			e.Happens = append(e.Happens, h.Name+" gets "+version(&u.Release)+", and restarts")
		}
	}
	return e, nil
}

func aborting(p *page) (*effect, error) {
	u, err := p.OneUpdate()
	if err != nil {
		return nil, err
	}
	e := &effect{Undo: "Start the update again at any time."}
	for _, h := range u.Hosts {
		switch h.State {
		case "done":
			e.Stays = append(e.Stays, h.Name+" keeps "+version(&u.Release))
		case "running":
			e.Happens = append(e.Happens, h.Name+" finishes its trial, should it be in one")
		default:
			e.Stays = append(e.Stays, h.Name+" keeps the release that it runs")
		}
	}
	return e, nil
}

package console

import "roost/appliance/api"

func pauseEffect(p *page) (*effect, error) {
	u, err := p.selectedUpdate()
	if err != nil {
		return nil, err
	}
	if u.State != api.Running {
		return &effect{Blockers: []string{"the update is " + string(u.State)}}, nil
	}
	// No host is named: the effect would change whenever a host starts, and need confirming again.
	return &effect{
		Effects: []string{"hosts that have started finish, and restart into " + version(&u.Release)},
		Stays:   []string{"all other hosts keep their current release"},
		Undo:    "Resume the update at any time.",
	}, nil
}

func resumeEffect(p *page) (*effect, error) {
	u, err := p.selectedUpdate()
	if err != nil {
		return nil, err
	}
	e := &effect{Undo: "Abort the update at any time. Updated hosts keep the release."}
	for _, h := range u.Hosts {
		switch h.State {
		case "failed":
			e.Effects = append(e.Effects,
				h.Name+" is skipped, unless its failure was cleared with roost host clear "+h.Name)
		case "waiting":
			e.Effects = append(e.Effects, h.Name+" gets "+version(&u.Release)+", and restarts")
		}
	}
	return e, nil
}

func abortEffect(p *page) (*effect, error) {
	u, err := p.selectedUpdate()
	if err != nil {
		return nil, err
	}
	e := &effect{Undo: "Start the update again at any time."}
	for _, h := range u.Hosts {
		switch h.State {
		case "done":
			e.Stays = append(e.Stays, h.Name+" keeps "+version(&u.Release))
		case "running":
			e.Effects = append(e.Effects, h.Name+" finishes any trial boot in progress")
		default:
			e.Stays = append(e.Stays, h.Name+" keeps its current release")
		}
	}
	return e, nil
}

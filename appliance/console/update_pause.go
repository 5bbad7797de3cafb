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
	if u.Stopped() && u.Canary > 0 && !u.Soaked {
		e.Effects = append(e.Effects, "the present alarms of the canaries are accepted, and the soak begins again")
	}
	return e, nil
}

// WaitsForWindow reports whether the window delays the update, or is too short for it.
func (u updateView) WaitsForWindow() bool { return !u.Now && u.ReasonCode == api.CodeOutsideWindow }

func skipActions() []action {
	skip := func(path, title, flag string, want api.SkipRequest, result string) action {
		return action{
			path: "/updates/{update}/" + path, title: title, back: "/updates", call: "/v1/updates/{update}/skip",
			verb: "roost update resume {update} " + flag, body: func(*page) any { return want },
			effect: func(p *page) (*effect, error) {
				u, err := p.selectedUpdate()
				if err != nil {
					return nil, err
				}
				if u.State != api.Running {
					return &effect{Blockers: []string{"the update is " + string(u.State)}}, nil
				}
				return &effect{Effects: []string{result}, Undo: "Pause or abort the update."}, nil
			},
		}
	}
	return []action{
		skip("now", "Continue outside the window", "--now", api.SkipRequest{Window: true},
			"the remaining hosts restart without waiting for the update window"),
		skip("skip-soak", "Skip the soak", "--skip-soak", api.SkipRequest{Soak: true},
			"the canaries are no longer watched, and the other hosts follow"),
	}
}

func despiteAction() action {
	return action{
		path: "/updates/{update}/despite/{kind}", title: "Continue despite {kind}", back: "/updates",
		verb: "roost update resume {update} --despite {kind}", call: "/v1/updates/{update}/despite", typed: true,
		body: func(p *page) any { return api.AlarmOverride{Kinds: []string{p.request.PathValue("kind")}} },
		effect: func(p *page) (*effect, error) {
			u, err := p.selectedUpdate()
			if err != nil {
				return nil, err
			}
			kind := p.request.PathValue("kind")
			if u.BlockedBy != kind {
				return &effect{Blockers: []string{"the update is not waiting because of " + kind}}, nil
			}
			return &effect{
				Warnings: []string{u.Reason}, Undo: "Pause or abort the update.",
				Effects: []string{"the rest of this update ignores " + kind + ", which can interrupt services"},
			}, nil
		},
	}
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

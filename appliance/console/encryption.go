package console

import (
	"net/http"

	"roost/appliance/api"
)

// encryptionActions returns the actions that encrypt, recover and erase a host.
func encryptionActions() []action {
	change := func(path, title, flag string, kind api.EncryptionAction, e effect) action {
		return action{
			path: "/hosts/{host}/" + path, title: title, verb: "roost host encrypt {host}" + flag, role: "admin",
			back: "/hosts/{host}", call: "/v1/hosts/{host}/encryption", typed: kind == api.Encrypt,
			body: func(*page) any { return api.EncryptionRequest{Action: kind} },
			effect: func(p *page) (*effect, error) {
				return new(e).dryRun(p, "encryption", api.EncryptionRequest{Action: kind, DryRun: true}, &api.Host{})
			},
		}
	}
	return []action{
		change("encrypt", "Encrypt {host}", "", api.Encrypt, effect{
			WaitsFor: []string{"you to restart the host"},
			Effects:  []string{"it stores its recovery key at the site, and encrypts its state partition while it works"},
			Stays:    []string{"its Ceph disks, as they are"},
			Undo:     "Only a reinstallation undoes this. The host refuses releases that do not support encryption.",
		}),
		change("bridge", "Prepare a firmware change of {host}", " --bridge", api.OpenBridge, effect{
			Effects:  []string{"its next boot opens the state partition with any firmware settings"},
			Warnings: []string{"until then, another operating system on this machine can read that partition"},
			Undo:     "Restart the host.",
		}),
		change("new-recovery-key", "Replace the recovery key of {host}", " --new-recovery-key", api.NewRecoveryKey,
			effect{
				Effects: []string{"the host creates a recovery key, and stores it at the site"},
				Undo:    "Copies of the old key never work again.",
			}),
		{
			path: "/hosts/{host}/recover", title: "Send the recovery key to {host}", verb: "roost host recover {host}",
			back: "/hosts/{host}", role: "admin", typed: true, body: emptyBody, effect: recoverEffect,
		},
		{
			path: "/hosts/{host}/reset", title: "Erase {host}", verb: "roost host reset {host}",
			back: "/hosts", role: "admin", typed: true, body: emptyBody,
			effect: func(p *page) (*effect, error) { return resetEffect(p, false) },
		},
		{
			path: "/hosts/{host}/reset/force", title: "Force: erase {host}", verb: "roost host reset {host} --force",
			back: "/hosts", call: "/v1/hosts/{host}/reset", role: "admin", typed: true, body: forced,
			effect: func(p *page) (*effect, error) { return resetEffect(p, true) },
		},
	}
}

// dryRun sends the dry run of a request for the page's host, and adds a refusal as a blocker.
func (e *effect) dryRun(p *page, request string, in, out any) (*effect, error) {
	err := p.console.config.API.Call(p.ctx, p.session, http.MethodPost, p.pathFor("/v1/hosts/%s/", "host")+request, in,
		out)
	if api.Conflict.In(err) {
		e.Blockers = append(e.Blockers, err.Error())
		err = nil
	}
	return e, err
}

func recoverEffect(p *page) (*effect, error) {
	var h api.SealedHost
	e, err := (&effect{
		Warnings: []string{"a stolen or copied disk makes the same request, and its holder would get all data of the host"},
		Effects:  []string{"the host starts, and seals a new key to its TPM"},
		Undo:     "A key that was sent cannot be taken back.",
	}).dryRun(p, "recover", api.RecoverRequest{DryRun: true}, &h)
	if h.Name != "" {
		e.Compare = []string{"Cause: " + h.Reason, "Machine: " + h.Model + " " + h.Serial + ", at " + h.Address}
	}
	return e, err
}

func resetEffect(p *page, force bool) (*effect, error) {
	e := &effect{
		WaitsFor: []string{"its workloads, data and roles to move to other hosts"},
		Effects:  []string{"the site forgets the host, which erases its disks and powers off"},
		Lost:     []string{"its system disk with all local data, and the disks of its OSDs"},
		Undo:     "Unlock it before the drain is complete.",
	}
	return e, e.precheck(p, "reset", force)
}

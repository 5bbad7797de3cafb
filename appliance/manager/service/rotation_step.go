package service

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/service/site"
	"roost/images"
)

// rotationTimeout is the time without progress after which a rotation counts as blocked. It covers a restart that
// waits for running work.
const rotationTimeout = 45 * time.Minute

// components returns the names of the site's components, sorted.
func (f *facts) components() (names []string) {
	for name, configured := range map[string]bool{
		images.Ceph: f.Config.Ceph != nil, images.Kubernetes: f.Config.Kubernetes != nil,
		images.OpenStack: f.Config.OpenStack != nil,
	} {
		if configured {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// restartOrder returns the hosts in service. Controllers follow the others, and the active one is last.
func (f *facts) restartOrder() []*api.Host {
	rank := func(h *api.Host) int {
		return slices.Index([]bool{!h.Personality.RunsControlPlane(), h.ID != f.Active, true}, true)
	}
	hosts := slices.DeleteFunc(slices.Clone(f.Hosts), func(h *api.Host) bool { return h.Phase != api.InService })
	slices.SortFunc(hosts, func(a, b *api.Host) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(a.Name, b.Name)) })
	return hosts
}

// expose records that a host is forgotten with its secrets.
func expose(p *api.Placement, f *facts, h *api.Host) {
	components := slices.DeleteFunc(f.components(), func(name string) bool {
		return name == images.OpenStack && !h.Personality.RunsControlPlane() && !h.Personality.RunsWorkloads()
	})
	if len(components) > 0 {
		p.Secrets.Exposures = append(slices.Clone(p.Secrets.Exposures), api.SecretExposure{
			Name: h.Name, Components: components, Time: f.Now, DuringRotation: p.Secrets.Rotation.Active(),
		})
	}
}

// stillExposed returns the exposures that remain after a rotation.
func stillExposed(s api.Secrets) (list []api.SecretExposure) {
	for _, e := range s.Exposures {
		e.Components = slices.DeleteFunc(slices.Clone(e.Components), func(name string) bool {
			return !e.DuringRotation && slices.Contains(s.Rotation.Components, name)
		})
		e.DuringRotation = false
		if len(e.Components) > 0 {
			list = append(list, e)
		}
	}
	return list
}

// notReady returns why a host cannot take part in a rotation now, or "".
func notReady(h *api.Host) string {
	switch {
	case !site.Online(h):
		return fmt.Sprintf("%s is offline; power it on, or remove it with roost host forget %[1]s", h.Name)
	case h.IsOutdated():
		return h.Name + " runs a release before Roost 0.4; update it with roost update start"
	case h.Restart != nil || h.ShutdownStage != "":
		return h.Name + " is restarting or shutting down; see roost host show " + h.Name
	}
	for _, c := range h.Components {
		if c.State != api.Ready {
			return fmt.Sprintf("%s on %s is %s at step %s; see roost host show %[2]s", c.Name, h.Name, c.State, c.Step)
		}
	}
	return ""
}

// cloudWait returns a reason while no host has OpenStack's control plane, which each stage needs.
func cloudWait(f *facts) string {
	runs := func(h *api.Host) bool { return h.Component("openstack-controller") != nil }
	if f.Config.OpenStack == nil || slices.ContainsFunc(f.Hosts, runs) {
		return ""
	}
	return "the control plane of OpenStack is not running; see roost site status"
}

// rotationBlockers returns the reasons why a rotation cannot start.
func rotationBlockers(p *api.Placement, f *facts) (list []string) {
	if len(f.components()) == 0 {
		return []string{"the site runs neither Kubernetes, Ceph nor OpenStack"}
	}
	for _, h := range f.Hosts {
		switch {
		case !site.Admitted(h):
		case h.Phase != api.InService:
			list = append(list, h.Name+" is not in service yet; wait for it, or forget it")
		case site.Online(h) && !h.IsCommitted():
			list = append(list, h.Name+" is changing its release; wait for that, see roost update status")
		default:
			list = append(list, notReady(h))
		}
	}
	for _, o := range operations(p, f) {
		if o.Kind != api.RemoveHost && o.Kind != "replicate" && o.Kind != "retire-disk" { // moving data takes hours
			list = append(list, fmt.Sprintf("%s of %s is in progress; see roost site status", o.Kind, o.Subject))
		}
	}
	return slices.DeleteFunc(append(list, cloudWait(f)), func(reason string) bool { return reason == "" })
}

// stepWait returns why not all hosts have completed the current step, or "".
func stepWait(p *api.Placement, f *facts) (reason string) {
	if f.Rollout {
		return "an update is running; see roost update status"
	}
	behind := ""
	for _, h := range f.restartOrder() {
		if !site.Online(h) {
			return notReady(h)
		}
		reason = cmp.Or(reason, notReady(h))
		if h.SecretsStep != p.Secrets.Rotation.Step() || h.Placement != p.Revision {
			behind = cmp.Or(behind, h.Name+" has not completed this step")
		}
	}
	return cmp.Or(reason, behind, cloudWait(f))
}

// rotationWait returns what a rotation is waiting for, or "".
func rotationWait(p *api.Placement, f *facts) string {
	h := f.Named(p.Secrets.Rotation.Restarting)
	if h == nil {
		return stepWait(p, f)
	}
	if h.Restart != nil {
		return h.Name + " is restarting; see roost host show " + h.Name
	}
	if risk := cmp.Or(h.QuorumRisk(f.Hosts, f.Votes), h.DataRisk(f.Hosts)); risk != "" {
		return cmp.Or(stepWait(p, f), risk+"; roost host restart "+h.Name+" --force accepts that")
	}
	return stepWait(p, f)
}

// dueRestart returns the ID of the host whose restart must be requested now, or "".
func dueRestart(p *api.Placement, f *facts) string {
	if h := f.Named(p.Secrets.Rotation.Restarting); h != nil && rotationWait(p, f) == "" {
		return h.ID
	}
	return ""
}

// stepRotation advances an active rotation, and describes the change. Any new boot of a host counts as its restart.
func stepRotation(p *api.Placement, f *facts) (change string) {
	r := &p.Secrets.Rotation
	stages := api.SecretStages()
	left := slices.DeleteFunc(f.restartOrder(), func(h *api.Host) bool { return slices.Contains(r.Restarted, h.Name) })
	switch h := f.Named(r.Restarting); {
	case r.Restarting != "" && (h == nil || h.BootID != r.BootID):
		change = r.Restarting + " has restarted or left the site"
		r.Restarted = append(slices.Clone(r.Restarted), r.Restarting)
		r.Restarting = ""
		r.BootID = ""
	case r.Restarting != "" || stepWait(p, f) != "":
		return ""
	case r.Stage == api.SecretsRestarting && len(left) > 0:
		r.Restarting = left[0].Name
		r.BootID = left[0].BootID
		change = left[0].Name + " restarts next"
	default:
		r.Stage = stages[slices.Index(stages, r.Stage)+1]
		if r.Stage == api.Done {
			r.Restarted = nil
			p.Secrets.Exposures = stillExposed(p.Secrets)
		}
		change = "stage " + string(r.Stage)
	}
	r.Since = f.Now
	return change
}

// rotations returns the operation of an active rotation.
func rotations(p *api.Placement, f *facts) []api.Operation {
	r := p.Secrets.Rotation
	if !r.Active() {
		return nil
	}
	o := api.Operation{Kind: "rotate-secrets", Subject: "secrets"}
	o.Step = strings.TrimSpace(string(r.Stage) + " " + r.Restarting)
	if f.Now.Sub(r.Since) > rotationTimeout {
		o.Blocker = rotationWait(p, f)
	}
	for _, h := range f.restartOrder() {
		if !site.Online(h) && h.Name != r.Restarting {
			o.Blocker = notReady(h)
		}
	}
	return []api.Operation{o}
}

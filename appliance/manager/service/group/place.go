package group

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images/sleep"
)

const (
	failureTimeout = 10 * time.Minute // time for which a host gets no instance of a group that has failed there
	maxRetryDelay  = 30 * time.Minute
	maxText        = 300 // bytes of a text from a host
)

// placer computes the next record of a group.
type placer struct {
	*api.ServiceGroup
	*facts
	spec spec.Service
}

// newPlacer returns a placer with a copy of the record.
func newPlacer(have *api.ServiceGroup, want *spec.Service, f *facts) *placer {
	g := *have
	g.Instances = slices.Clone(g.Instances)
	g.Failures = slices.Clone(g.Failures)
	g.Spec = want
	return &placer{&g, f, *cmp.Or(want, &spec.Service{})}
}

// place returns the next record of a group. want is nil if the configuration no longer has the group.
func place(have *api.ServiceGroup, want *spec.Service, f *facts) *api.ServiceGroup {
	p := newPlacer(have, want, f)
	if want == nil {
		p.Stopped = false
		p.Paused = false
		p.Failures = nil
		p.Attempts = 0
	}
	p.confirm()
	p.expireFailures()
	p.each(true, p.observe)
	p.each(true, p.evict)
	p.resize()
	p.each(false, p.assign)
	p.scheduleRetry()
	p.chooseStandby()
	p.summarize(have)
	return p.ServiceGroup
}

// each visits the instances that have an owner, or those that have none.
func (p *placer) each(owned bool, visit func(*api.ServiceInstance)) {
	for i := range p.Instances {
		if in := &p.Instances[i]; owned == (in.Host != "") {
			visit(in)
		}
	}
}

// confirm updates the hosts that may run an unrecorded instance. After a restore, any host may.
func (p *placer) confirm() {
	restored := p.SiteEpoch != 0 && store.RestoredBetween(p.SiteEpoch, p.epoch)
	var list []string
	for _, n := range p.nodes {
		doubt := restored || slices.Contains(p.Unconfirmed, n.ID)
		if s := n.statusOf(p.Name); n.status != nil && !n.silent() {
			doubt = s.runs() && !slices.ContainsFunc(p.Instances, func(in api.ServiceInstance) bool {
				return in.Host == n.ID && in.Epoch == s.Epoch
			})
		}
		if doubt && n.offers(p.Name) && !n.fenced() {
			list = append(list, n.ID)
		}
	}
	p.SiteEpoch = p.epoch
	p.Unconfirmed = list
	p.each(true, func(in *api.ServiceInstance) {
		if restored && in.State != api.InstanceActive {
			orderStop(in, "", "the site was restored")
		}
	})
}

func (p *placer) expireFailures() {
	if !p.Retry.IsZero() && !p.now.Before(p.Retry) {
		p.Retry = time.Time{}
		for i := range p.Failures {
			p.Failures[i].Until = p.now
		}
	}
	p.Failures = slices.DeleteFunc(p.Failures, func(f api.InstanceFailure) bool {
		return !f.AtStart && !p.counts(f) ||
			!slices.ContainsFunc(p.nodes, func(n *node) bool { return n.Name == f.HostName && n.BootID == f.BootID })
	})
}

func (p *placer) forgetFailure(host string) {
	p.Failures = slices.DeleteFunc(p.Failures, func(f api.InstanceFailure) bool { return f.HostName == host })
}

// release ends an assignment.
func release(in *api.ServiceInstance, cause string) {
	if in.Stop {
		cause = in.Cause
	}
	*in = api.ServiceInstance{Index: in.Index, Address: in.Address, Probed: in.Probed, Target: in.Target, Cause: cause}
}

// orderStop orders the owner to stop an instance. The order is final for its epoch.
func orderStop(in *api.ServiceInstance, target, cause string) {
	in.Stop = true
	in.Target = target
	in.Cause = cause
	if in.State != api.InstanceWaiting {
		in.State = api.InstanceStopping
		in.Reason = cause
	}
}

// observe follows the owner of an instance. Nothing else ends an assignment.
func (p *placer) observe(in *api.ServiceInstance) {
	n := p.node(in.Host)
	if n == nil {
		release(in, in.HostName+" was forgotten")
		return
	}
	switch s := n.statusOf(p.Name); {
	case n.BootID != in.BootID:
		release(in, n.Name+" restarted")
	case n.fenced():
		release(in, n.Name+" was fenced")
	case s.Epoch == in.Epoch && !s.runs() && s.Failure != "":
		p.forgetFailure(n.Name)
		p.Failures = append(p.Failures, api.InstanceFailure{HostName: n.Name, BootID: n.BootID,
			Reason: api.Sanitize(s.Failure, maxText), Until: p.now.Add(failureTimeout), AtStart: s.AtStart})
		release(in, "it failed on "+n.Name)
	case s.Epoch >= in.Epoch && !s.runs():
		release(in, n.Name+" stopped it")
	case in.Exclusive && n.fence.IsProven() && n.fence.BootID == n.BootID:
		in.State = api.InstanceWaiting
		in.Reason = n.Name + " is fenced; its access to storage is being revoked"
	case n.silent() && in.Exclusive:
		in.State = api.InstanceWaiting
		in.Reason = n.Name + " is silent; it must return or be fenced"
	case n.silent() && (in.Stop || !p.Paused && p.successor(in) != nil):
		p.Unconfirmed = append(p.Unconfirmed, n.ID)
		release(in, n.Name+" was silent")
	case n.silent():
		in.State = api.InstanceWaiting
		in.Reason = n.Name + " is silent, and the instance cannot move"
	case n.status != nil:
		p.follow(in, s)
	}
}

// follow copies the state that the owner reports.
func (p *placer) follow(in *api.ServiceInstance, s status) {
	if s.Epoch != in.Epoch {
		s = status{}
	}
	switch {
	case in.Stop || s.State == api.InstanceStopping:
		in.State = api.InstanceStopping
		in.Reason = api.Sanitize(cmp.Or(s.Stuck, s.Failure, in.Cause), maxText)
	case s.State == api.InstanceActive:
		in.State = api.InstanceActive
		in.Reason = in.Choice
		in.Probed = true
		p.forgetFailure(in.HostName)
	default:
		in.State = api.Starting
		in.Reason = in.Choice
	}
}

// surplus reports whether the configuration no longer has an instance.
func (p *placer) surplus(in *api.ServiceInstance) bool {
	return p.Spec == nil || p.spec.Active != spec.AllHosts && in.Index >= p.spec.Instances()
}

// awaitsRestore reports whether an instance would create an empty volume in place of one that a backup has. OpenStack
// restores its databases by itself.
func (p *placer) awaitsRestore() bool {
	return p.awaitsData && p.spec.Volume != "" && p.Name != spec.CloudGroup
}

// awaitsDirectories reports whether an instance could start with the empty directories of a new host. A running one has
// its own, because only Ceph has lost data then.
func (p *placer) awaitsDirectories() bool {
	isDirectory := func(feature string) bool { return strings.HasPrefix(feature, api.DirectoryFeature) }
	return p.awaitsData && p.Name != spec.CloudGroup && slices.ContainsFunc(p.nodes, func(n *node) bool {
		return n.offers(p.Name) && slices.ContainsFunc(n.Supports, isDirectory)
	})
}

// evict orders the stop of an instance that has to leave its host.
func (p *placer) evict(in *api.ServiceInstance) {
	switch n := p.node(in.Host); {
	case in.Stop:
	case p.surplus(in):
		orderStop(in, "", "it was removed from the configuration")
	case p.Stopped:
		orderStop(in, n.Name, "an operator stopped it")
	case p.shutdown:
		orderStop(in, n.Name, "the site was shut down")
	case p.awaitsRestore():
		orderStop(in, n.Name, "its volume must be restored")
	case p.Paused && (n.Lock == nil || !n.Lock.Force), p.holdsCloud(in, n):
	case in.Address != p.spec.Address(in.Index) || in.Exclusive != p.spec.IsExclusive() ||
		(in.Volume > 0) != (p.spec.Volume != ""):
		orderStop(in, n.Name, "its configuration changed")
	case p.excluded(n) != "":
		orderStop(in, "", n.Name+" "+p.excluded(n))
	case !n.silent() && (n.draining() || !n.reaches(in.Address)):
		if next := p.successor(in); next != nil && next.status != nil {
			orderStop(in, next.Name, n.Name+" "+p.unavailable(n, in.Address))
		}
	}
}

// resize adds and removes instances that have no owner.
func (p *placer) resize() {
	count := p.spec.Instances()
	all := p.spec.Active == spec.AllHosts
	p.Instances = slices.DeleteFunc(p.Instances, func(in api.ServiceInstance) bool {
		return in.Host == "" && (all || p.surplus(&in))
	})
	for _, n := range p.nodes {
		if all && p.excluded(n) == "" {
			count++
		}
	}
	count = max(count, 1)
	for i := 0; p.Spec != nil && i < count && (!all || len(p.Instances) < count); i++ {
		if i == len(p.Instances) || p.Instances[i].Index != i {
			p.Instances = slices.Insert(p.Instances, i, api.ServiceInstance{Index: i})
		}
	}
}

// assign gives an instance a new owner, or records why it has none.
func (p *placer) assign(in *api.ServiceInstance) {
	if address := p.spec.Address(in.Index); address != in.Address {
		in.Address = address
		in.Probed = false
	}
	failedOn := func(n *node) bool { return p.unavailable(n, in.Address) == "" && !p.taken(n, in.Index) }
	hasAddress := func(other api.ServiceInstance) bool { return other.Host != "" && other.Address == in.Address }
	switch n := p.successor(in); {
	case p.Stopped:
		in.State = api.InstanceStopped
		in.Reason = "an operator stopped it"
		in.Cause = "an operator started it"
	case p.shutdown:
		in.State = api.InstanceStopped
		in.Reason = "the site is shutting down"
	case p.awaitsRestore():
		in.State = api.InstanceWaiting
		in.Reason = "Ceph has lost its volume; run roost backup restore --all"
	case p.awaitsDirectories():
		in.State = api.InstanceWaiting
		in.Reason = "its host may have lost its data; run roost backup restore --all"
	case p.Paused:
		in.State = api.InstanceUnplaced
		in.Reason = "the group is paused"
	case p.spec.IsExclusive() && len(p.Unconfirmed) > 0:
		in.State = api.InstanceWaiting
		in.Reason = p.node(p.Unconfirmed[0]).Name + " may still run it; that host must report or be fenced"
	case in.Address != "" && slices.ContainsFunc(p.Instances, hasAddress):
		in.State = api.InstanceWaiting
		in.Reason = "another instance still has its address"
	case n == nil && slices.ContainsFunc(p.nodes, failedOn):
		in.State = api.Failed
		in.Probed = false
		in.Target = ""
		in.Reason = "it failed on every eligible host: " + p.Failures[len(p.Failures)-1].Reason
	case !slices.ContainsFunc(p.nodes, func(n *node) bool { return n.offers(p.Name) }):
		in.State = api.InstanceUnplaced
		in.Reason = "no host has a release with this group; check its name"
	case n == nil:
		in.State = api.InstanceUnplaced
		in.Reason = "no eligible host is free"
		in.Target = ""
	case n.status == nil:
		in.State = api.InstanceUnplaced
		in.Reason = n.Name + " has not reported its service groups yet"
	default:
		p.Epoch = max(p.Epoch, p.epoch) + 1 // a restore raises the site's epoch above all that were used
		in.Host = n.ID
		in.HostName = n.Name
		in.BootID = n.BootID
		in.Epoch = p.Epoch
		in.Volume = p.spec.VolumeBytes()
		in.Exclusive = p.spec.IsExclusive()
		in.Choice = p.choice(in, n)
		if in.Cause != "" {
			in.Choice = in.Cause + "; " + in.Choice
		}
		in.State = api.Starting
		in.Reason = in.Choice
		in.Target = ""
	}
}

// scheduleRetry sets the time at which failed instances are tried again: after 1, 2, 4 … 30 minutes.
func (p *placer) scheduleRetry() {
	failed := slices.ContainsFunc(p.Instances, func(in api.ServiceInstance) bool { return in.State == api.Failed })
	if !failed {
		p.Retry = time.Time{}
	} else if p.Retry.IsZero() {
		p.Retry = p.now.Add(sleep.Backoff{First: time.Minute, Max: maxRetryDelay}.Delay(p.Attempts))
		p.Attempts++
	}
}

func (p *placer) chooseStandby() {
	free := slices.DeleteFunc(slices.Clone(p.nodes), func(n *node) bool {
		return p.Stopped || p.ineligible(n, p.spec.Address(0)) != "" ||
			p.Paused && !slices.Contains(p.Standby, n.Name) ||
			slices.ContainsFunc(p.Instances, func(in api.ServiceInstance) bool { return in.Host == n.ID })
	})
	count := p.spec.Standby
	if p.Name == spec.CloudGroup { // its component runs the standbys
		free = slices.DeleteFunc(free, func(n *node) bool { return !n.Cloud().Standby })
		count = len(free)
	}
	slices.SortFunc(free, p.compare)
	p.Standby = nil
	for _, n := range free[:min(len(free), count)] {
		p.Standby = append(p.Standby, n.Name)
	}
	slices.Sort(p.Standby)
}

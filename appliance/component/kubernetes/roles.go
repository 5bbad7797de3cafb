package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
)

// roles is what the placement assigns to this host.
type roles struct {
	placement   *api.Placement
	control     bool // the host runs an API server, because it is joining or a member
	member      bool // the host also runs the controller manager, the scheduler and the CSI sidecars
	alone       bool // the host is the only server
	coordinates bool // the host runs the cluster-wide tasks
	// The programs of members elect a leader. That is never turned off again, so the site cannot act on an outdated
	// report. Until then a restart need not wait for the previous lease.
	elect bool

	cephGeneration int // generation of the key for volumes
}

// place derives the roles of a host. Only a controller can be a server.
func (r *roles) place(p *api.Placement, host string, controller bool) {
	*r = roles{placement: p, elect: p.Clustered || len(p.Servers) > 1}
	r.cephGeneration = component.CephGeneration(p.Secrets)
	if own := p.Servers.On(host); own != nil && controller {
		r.control = own.State != api.Leaving
		r.member = own.State == api.Joined
		r.alone = r.member && len(p.Servers) == 1
		r.coordinates = p.Coordinates(p.Servers, host)
	}
}

// siteAddress returns the site's IPv4 address if services and ingresses publish it: it is on this node. A site that
// is not clustered publishes it together with its NodePorts, because its services may have been private so far.
func (p plan) siteAddress() string {
	if p.activeNode() != p.node || !p.placement.Clustered && p.nodePorts != spec.AllAddresses {
		return ""
	}
	return firstIPv4(p.siteAddresses)
}

// activeNode returns the name of the active controller, or "" if that is no server. It is for use on servers.
func (p plan) activeNode() string {
	if !p.placement.Clustered || p.placement.Active == p.host {
		return p.node
	}
	return cmp.Or(p.placement.Servers.On(p.placement.Active), &api.Instance{}).Name
}

// apiReady returns nil if the API is ready: this host's own server, if it has one.
func (r *reconciler) apiReady(ctx context.Context) error {
	port := proxyPort
	if r.control {
		port = apiPort
	}
	client, err := r.connect(loopbackURL(port), certKubelet)
	if err != nil {
		return err
	}
	defer client.Close()
	if err = client.Ready(ctx); ctx.Err() == nil {
		r.observe(func(s *api.KubernetesStatus) { s.APIServer = r.control && err == nil })
	}
	return err
}

// unitsBeyond returns the names of the units that a plan has in addition to another, in the order in which they stop.
func (p plan) unitsBeyond(other plan) []string {
	have := other.unitNames()
	names := slices.DeleteFunc(p.unitNames(), func(unit string) bool { return slices.Contains(have, unit) })
	slices.Reverse(names)
	return names
}

// formerUnits returns the installed units of roles that this host no longer has.
func (r *reconciler) formerUnits() []string {
	server := r.plan
	server.localDriver = true
	server.volumes = r.volumes || r.witness
	server.control = true
	server.member = true
	server.ingress = true
	return slices.DeleteFunc(server.unitsBeyond(r.plan), func(unit string) bool {
		_, err := os.Stat(r.path(unitDir + "/" + unit))
		return err != nil
	})
}

func (r *reconciler) hasNoFormerRoles(context.Context) error {
	if units := r.formerUnits(); len(units) > 0 {
		return fmt.Errorf("this host should no longer run %s", strings.Join(units, ", "))
	}
	if !r.control {
		r.observe(func(s *api.KubernetesStatus) { s.APIServer = false })
	}
	return nil
}

func (r *reconciler) stopFormerRoles(ctx context.Context) error {
	if !r.control {
		err := r.withClient(certRoost, func(client *kube.Client) error {
			return client.MergePatch(ctx, kube.NodePath(r.node),
				kube.Object{"metadata": kube.Object{"labels": kube.Object{controlRole: nil}}})
		})
		if err != nil && !errors.Is(err, kube.ErrNotFound) {
			r.Log.Warn("cannot remove the role control-plane from this node", "error", err)
		}
	}
	if !r.ingress {
		if err := os.RemoveAll(r.path(ingressDir)); err != nil { // it has the TLS keys of all namespaces
			return err
		}
	}
	for _, unit := range r.formerUnits() {
		if err := r.removeUnit(ctx, unit); err != nil {
			return err
		}
	}
	return nil
}

// enableLeaderElection stops the programs that may run without leader election once it is needed, and reports that.
// Later steps start them again.
func (r *reconciler) enableLeaderElection(ctx context.Context) error {
	if r.elect && !r.observed().LeaderElection {
		joining := r.plan
		joining.member = false
		for _, name := range r.unitsBeyond(joining) {
			unitFileOnly := component.Unit{Name: name, Reads: []string{unitDir + "/" + name}}
			if component.Runs(ctx, r.Machine, r.Root, unitFileOnly, "active") == nil {
				continue
			}
			if err := r.Machine.StopUnit(ctx, name); err != nil {
				return err
			}
		}
	}
	r.observe(func(s *api.KubernetesStatus) { s.LeaderElection = r.elect })
	return nil
}

// observe updates the status. The function must replace slices instead of modifying them.
func (a *Agent) observe(change func(*api.KubernetesStatus)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(&a.status)
}

func (a *Agent) observed() api.KubernetesStatus {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.status
}

// Report adds the node's address, and the state of a controller that can be a server.
func (a *Agent) Report(c *spec.Config, out *api.ServiceStatus) {
	out.LocalVolumes = len(a.usedLocalVolumes())
	if c != nil && a.Wanted(c) {
		a.binding.Report(c, spec.RoleCluster, out)
	}
	if a.inImage() {
		out.ProtectionBlocker, out.ProtectionPod = a.protectionBlocker(c)
		out.OSDMemoryBlocker = a.osdMemoryBlocker(c)
	}
	if a.Store == nil || !a.inImage() || c != nil && !a.Wanted(c) {
		return
	}
	own := roles{}
	status := a.observed()
	own.place(a.Placement(), a.ID, true)
	status.Ingress = own.control && a.hasIngress(cmp.Or(c, &spec.Config{}).Kubernetes)
	if !own.coordinates {
		status.DNS = nil
		status.Removed = nil
		status.Accounts = nil
	}
	out.Kubernetes = &status
}

package kubernetes

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/kubernetes/ingress"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
	"roost/images/sleep"
)

// reconciler implements the steps for one plan.
type reconciler struct {
	*Agent
	plan
	dnsServers []string
	failed     []failedWrite
}

func (r *reconciler) path(name string) string { return filepath.Join("/", r.Root, name) }

// Steps returns the steps that install Kubernetes on this host, or remove it.
func (a *Agent) Steps(c *spec.Config) []component.Step {
	if !a.Wanted(c) {
		return []component.Step{{Name: "uninstall", Check: a.isUninstalled, Apply: a.uninstall, Limit: 2 * time.Minute}}
	}
	p, err := a.plan(c)
	if err != nil {
		return []component.Step{component.Impossible("plan", err)}
	}
	r := &reconciler{Agent: a, plan: p, dnsServers: c.DNS}
	return slices.Concat(r.localSteps(c), r.throughAPI(r.clusterSteps(c)),
		a.binding.Steps(c, p.address), []component.Step{component.Stable(a.Machine, p.unitNames)})
}

// localSteps returns the steps that need no API server.
func (r *reconciler) localSteps(c *spec.Config) []component.Step {
	steps := []component.Step{
		{Name: "successor", Check: r.hasNoSuccessor},
		{Name: "former roles", Check: r.hasNoFormerRoles, Apply: r.stopFormerRoles, Serves: r.runsPods},
		component.PerGeneration(component.Step{Name: "keys", Check: r.hasKeys, Apply: r.requestKeys}, r.Keys,
			generations(r.placement.Secrets)...),
	}
	if r.control {
		steps = append(steps, r.sanRenewal.Steps(c, certServer, r.Keys, r.Now, r.Join)...)
	}
	steps = append(steps,
		component.Settings(r.Root, func() ([]component.File, error) { return r.files(), nil }),
		component.Step{Name: "leader election", Check: r.enableLeaderElection},
		component.Step{Name: "registries", Check: r.hasNoOldRegistries, Apply: r.removeOldRegistries},
		component.Step{Name: "API servers", Check: r.writeProxyRoutes},
		component.Step{Name: "pool filter", Check: r.loadPoolFilter},
		r.start("containerd.service"), r.start(proxyUnit))
	if r.control {
		store := component.Step{Name: "store", Check: func(context.Context) error { return r.Store.Opened() },
			Apply: r.Store.Open}
		// An API server that cannot reach its metrics server marks the API as unavailable for all.
		metrics := component.Step{Name: "metrics", Check: r.configureMetrics}
		steps = append(steps, r.versionSkewStep(), store, metrics, r.startAPIServer())
	}
	return append(steps, component.Step{Name: "images", Check: r.hasImages, Apply: r.importImages, Limit: time.Minute})
}

// clusterSteps returns the steps from the first one that needs the API.
func (r *reconciler) clusterSteps(c *spec.Config) []component.Step {
	steps := []component.Step{{Name: "API", Check: r.checkAPI, Limit: 3 * time.Minute}}
	add := func(applies bool, more ...component.Step) {
		if applies {
			steps = append(steps, more...)
		}
	}
	// A task acts in its check, because pending work must not make the component unready.
	task := func(name string, run func(context.Context) error) component.Step {
		return component.Step{Name: name, Check: run, Serves: component.Always}
	}
	add(r.coordinates, task("fenced hosts", r.isolateFenced)) // first, because their pods wait for it
	add(r.coordinates, r.write("accounts", r.bindAccounts))   // early, because a removal must not wait for this node
	add(r.control, r.recordVersionStep())
	if r.member {
		add(true, r.start("kube-controller-manager.service"), r.start("kube-scheduler.service"))
	}
	add(r.coordinates,
		component.Step{Name: "RBAC and DNS", Check: r.hasPolicyAccess, Apply: r.applyAddons, Serves: r.runsPods},
		task("departures", r.removeDeparted)) // before this host waits for the removal of its predecessor
	add(true, r.awaitDevices(c)...)
	add(true,
		component.Step{Name: "node name", Check: r.claimNode, Limit: 5 * time.Minute},
		// before any pod runs
		component.Step{Name: "policies", Check: r.hasPolicies, Apply: r.enforcePolicies, Limit: time.Minute},
		component.Step{Name: "CPU assignment", Check: r.hasCPULayout, Apply: r.recordCPULayout, Limit: time.Minute},
		r.start("kubelet.service"), r.start("kube-proxy.service"),
		component.Step{Name: "service route", Check: r.hasServiceRoute, Apply: r.restoreServiceRoute,
			Serves: r.runsPods})
	// Pods without volumes can start, and be reached from outside, as soon as the network works.
	add(true, component.Step{Name: "network", Check: r.hasNetwork, Limit: 2 * time.Minute})
	add(r.coordinates, r.write("add-ons", r.applyAddons), r.write("operator access", r.bindOperators))
	add(r.control, r.write("node role", r.setRole))
	if r.ingress {
		add(true, component.Step{Name: "ingress", Check: r.syncIngresses}, r.start(ingress.Unit))
	}
	add(r.coordinates, r.write("DNS replicas", r.scaleDNS), r.write("certificate requests", r.signRequests),
		r.write("terminated pods", r.deleteObsoletePods))
	balances := !r.spec.Disables(spec.AddonLoadBalancer)
	add(r.coordinates && balances, task("load balancers", r.balanceServices))
	add(r.coordinates && !balances, r.write("load balancers", r.releaseServices))
	add(true, r.localVolumeSteps()...)
	add(true, r.volumeSteps()...)
	add(true, component.Step{Name: "node", Check: r.nodeReady, Limit: 3 * time.Minute, Serves: r.servesWithoutKubelet})
	add(true, component.Step{Name: "cluster objects", Check: r.retryWrites, Limit: time.Minute, Serves: r.runsPods})
	// With several servers the pods may be on other hosts, whose faults must not fail this host's health gate.
	add(r.alone && !r.spec.Disables(spec.AddonDNS),
		component.Step{Name: "cluster DNS", Check: r.dnsReady, Limit: 3 * time.Minute})
	return append(steps, r.rotationSteps()...)
}

// throughAPI adapts steps to an API that other hosts provide. A running host waits out a failover in silence, and
// counts as serving during a longer outage. The only server does neither, because the fault is its own.
func (r *reconciler) throughAPI(steps []component.Step) []component.Step {
	if r.alone {
		return steps
	}
	for i, step := range steps {
		unavailable := false // the last check failed because no API server answered
		steps[i].Check = func(ctx context.Context) error {
			for began := time.Now(); ; {
				err := step.Check(ctx)
				unavailable = kube.IsUnavailable(err)
				if !unavailable || time.Since(began) >= r.FailoverTimeout || !r.runsPods(ctx) ||
					!sleep.For(ctx, failoverPoll) {
					return err
				}
			}
		}
		steps[i].Serves = func(ctx context.Context) bool {
			return unavailable && r.runsPods(ctx) || step.Serves != nil && step.Serves(ctx)
		}
	}
	return steps
}

const failoverPoll = 500 * time.Millisecond

// runsPods reports whether the kubelet is running.
func (r *reconciler) runsPods(ctx context.Context) bool {
	state, _ := r.Machine.UnitState(ctx, "kubelet.service") // unknown is not active
	return state == "active"
}

// servesWithoutKubelet reports whether the node is not ready because its kubelet is in a crash loop. Its containers
// keep running.
func (r *reconciler) servesWithoutKubelet(ctx context.Context) bool {
	return component.CrashLoop(ctx, r.Machine, "kubelet.service") != nil
}

// start returns the step that starts a unit. An activating unit is sufficient: later steps wait until it responds.
func (r *reconciler) start(name string) component.Step {
	units := r.units()
	i := slices.IndexFunc(units, func(u component.Unit) bool { return u.Name == name })
	step := component.Start(r.Machine, r.Root, units[i], "active", "activating", "reloading")
	step.Limit = 2 * time.Minute // systemd gives the old process 90 s to stop
	return step
}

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
	*Host
	plan
	dnsServers []string
	failed     []failedWrite
}

func (b *reconciler) path(name string) string { return filepath.Join("/", b.Root, name) }

// Steps returns the steps that install Kubernetes on this host, or remove it.
func (h *Host) Steps(c *spec.Config) []component.Step {
	if c.Kubernetes == nil {
		return []component.Step{{Name: "uninstall", Check: h.isUninstalled, Apply: h.uninstall, Limit: 2 * time.Minute}}
	}
	p, err := h.plan(c)
	if err != nil {
		return []component.Step{component.Impossible("plan", err)}
	}
	b := &reconciler{Host: h, plan: p, dnsServers: c.DNS}
	return slices.Concat(b.localSteps(c), b.throughAPI(b.clusterSteps(c)),
		h.binding.Steps(c, p.address), []component.Step{component.Stable(h.Machine, p.unitNames)})
}

// localSteps returns the steps that need no API server.
func (b *reconciler) localSteps(c *spec.Config) []component.Step {
	steps := []component.Step{
		{Name: "successor", Check: b.hasNoSuccessor},
		{Name: "former roles", Check: b.hasNoFormerRoles, Apply: b.stopFormerRoles, Serves: b.runsPods},
		component.PerGeneration(component.Step{Name: "keys", Check: b.hasKeys, Apply: b.requestKeys}, b.Keys,
			generations(b.placement.Secrets)...),
	}
	if b.control {
		steps = append(steps, b.sanRenewal.Steps(c, certServer, b.Keys, b.Now, b.Join)...)
	}
	steps = append(steps,
		component.Settings(b.Root, func() ([]component.File, error) { return b.files(), nil }),
		component.Step{Name: "leader election", Check: b.enableLeaderElection},
		component.Step{Name: "registries", Check: b.hasNoOldRegistries, Apply: b.removeOldRegistries},
		component.Step{Name: "API servers", Check: b.writeProxyRoutes},
		component.Step{Name: "pool filter", Check: b.loadPoolFilter},
		b.start("containerd.service"), b.start(proxyUnit))
	if b.control {
		store := component.Step{Name: "store", Check: func(context.Context) error { return b.Store.Opened() },
			Apply: b.Store.Open}
		// An API server that cannot reach its metrics server marks the API as unavailable for all.
		metrics := component.Step{Name: "metrics", Check: b.configureMetrics}
		steps = append(steps, b.versionSkewStep(), store, metrics, b.startAPIServer())
	}
	return append(steps, component.Step{Name: "images", Check: b.hasImages, Apply: b.importImages, Limit: time.Minute})
}

// clusterSteps returns the steps from the first one that needs the API.
func (b *reconciler) clusterSteps(c *spec.Config) []component.Step {
	steps := []component.Step{{Name: "API", Check: b.checkAPI, Limit: 3 * time.Minute}}
	add := func(applies bool, more ...component.Step) {
		if applies {
			steps = append(steps, more...)
		}
	}
	// A task acts in its check, because pending work must not make the component unready.
	task := func(name string, run func(context.Context) error) component.Step {
		return component.Step{Name: name, Check: run, Serves: component.Always}
	}
	add(b.coordinates, task("fenced hosts", b.isolateFenced)) // first, because their pods wait for it
	add(b.coordinates, b.write("accounts", b.bindAccounts))   // early, because a removal must not wait for this node
	add(b.control, b.recordVersionStep())
	if b.member {
		add(true, b.start("kube-controller-manager.service"), b.start("kube-scheduler.service"))
	}
	add(b.coordinates,
		component.Step{Name: "RBAC and DNS", Check: b.hasPolicyAccess, Apply: b.applyAddons, Serves: b.runsPods},
		task("departures", b.removeDeparted)) // before this host waits for the removal of its predecessor
	add(true, b.awaitDevices(c)...)
	add(true,
		component.Step{Name: "node name", Check: b.claimNode, Limit: 5 * time.Minute},
		// before any pod runs
		component.Step{Name: "policies", Check: b.hasPolicies, Apply: b.enforcePolicies, Limit: time.Minute},
		component.Step{Name: "CPU assignment", Check: b.hasCPULayout, Apply: b.recordCPULayout, Limit: time.Minute},
		b.start("kubelet.service"), b.start("kube-proxy.service"),
		component.Step{Name: "service route", Check: b.hasServiceRoute, Apply: b.restoreServiceRoute,
			Serves: b.runsPods})
	// Pods without volumes can start, and be reached from outside, as soon as the network works.
	add(true, component.Step{Name: "network", Check: b.hasNetwork, Limit: 2 * time.Minute})
	add(b.coordinates, b.write("add-ons", b.applyAddons), b.write("operator access", b.bindOperators))
	add(b.control, b.write("node role", b.setRole))
	if b.ingress {
		add(true, component.Step{Name: "ingress", Check: b.syncIngresses}, b.start(ingress.Unit))
	}
	add(b.coordinates, b.write("DNS replicas", b.scaleDNS), b.write("certificate requests", b.signRequests),
		b.write("terminated pods", b.deleteObsoletePods))
	balances := !b.spec.Disables(spec.AddonLoadBalancer)
	add(b.coordinates && balances, task("load balancers", b.balanceServices))
	add(b.coordinates && !balances, b.write("load balancers", b.releaseServices))
	add(true, b.localVolumeSteps()...)
	add(true, b.volumeSteps()...)
	add(true, component.Step{Name: "node", Check: b.nodeReady, Limit: 3 * time.Minute, Serves: b.servesWithoutKubelet})
	add(true, component.Step{Name: "cluster objects", Check: b.retryWrites, Limit: time.Minute, Serves: b.runsPods})
	// With several servers the pods may be on other hosts, whose faults must not fail this host's health gate.
	add(b.alone && !b.spec.Disables(spec.AddonDNS),
		component.Step{Name: "cluster DNS", Check: b.dnsReady, Limit: 3 * time.Minute})
	return append(steps, b.rotationSteps()...)
}

// throughAPI adapts steps to an API that other hosts provide. A running host waits out a failover in silence, and
// counts as serving during a longer outage. The only server does neither, because the fault is its own.
func (b *reconciler) throughAPI(steps []component.Step) []component.Step {
	if b.alone {
		return steps
	}
	for i, step := range steps {
		unavailable := false // the last check failed because no API server answered
		steps[i].Check = func(ctx context.Context) error {
			for began := time.Now(); ; {
				err := step.Check(ctx)
				unavailable = kube.IsUnavailable(err)
				if !unavailable || time.Since(began) >= b.FailoverTimeout || !b.runsPods(ctx) ||
					!sleep.For(ctx, failoverPoll) {
					return err
				}
			}
		}
		steps[i].Serves = func(ctx context.Context) bool {
			return unavailable && b.runsPods(ctx) || step.Serves != nil && step.Serves(ctx)
		}
	}
	return steps
}

const failoverPoll = 500 * time.Millisecond

// runsPods reports whether the kubelet is running.
func (b *reconciler) runsPods(ctx context.Context) bool {
	state, _ := b.Machine.UnitState(ctx, "kubelet.service") // unknown is not active
	return state == "active"
}

// servesWithoutKubelet reports whether the node is not ready because its kubelet is in a crash loop. Its containers
// keep running.
func (b *reconciler) servesWithoutKubelet(ctx context.Context) bool {
	return component.CrashLoop(ctx, b.Machine, "kubelet.service") != nil
}

// start returns the step that starts a unit. An activating unit is sufficient: later steps wait until it responds.
func (b *reconciler) start(name string) component.Step {
	units := b.units()
	i := slices.IndexFunc(units, func(u component.Unit) bool { return u.Name == name })
	step := component.Start(b.Machine, b.Root, units[i], "active", "activating", "reloading")
	step.Limit = 2 * time.Minute // systemd gives the old process 90 s to stop
	return step
}

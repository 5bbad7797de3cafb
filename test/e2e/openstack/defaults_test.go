package openstack

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// TestOldDefaults takes a site that release 0.3 has created through 0.4 to these sources, and back to 0.4. Each of the
// three changes of the release restarts its pod and its VM once, and the migration of its defaults does not.
func TestOldDefaults(t *testing.T) {
	s := start(t, "upgrade/defaults")
	s.WithReleased(e2e.OlderRelease, func() { s.Build("1", "all-in-one") })
	s.WithReleased(e2e.PreviousRelease, func() { s.Build("0.4", "all-in-one-2") })
	s.WithReleased(e2e.OlderRelease, func() {
		s.MakeSingle(lab.Spec{Disks: []int64{10 << 30}}, "--personality", "all-in-one", "--kubernetes", "--openstack",
			"--ceph", s.Disk(1), "--ceph-copies", "1")
		s.BringUp(allComponents()...)
		s.Step("a virtual machine starts from a volume", s.startGuest("stored", "--boot-from-volume", "1"))
		s.StartWorkload()
		s.Step("it has an address and its name, and responds", s.reachGuest("stored", 1))
		s.Step("an operator is added, and the shared key of Ceph is issued", s.issueSharedKey)
	})
	s.WithReleased(e2e.PreviousRelease, func() {
		s.Step("update to 0.4", s.updateTo("0.4"))
		s.Step("the pod and the virtual machine run", s.checkStarts(2))
		s.Step("it serves an ingress without its password", func(ctx context.Context) error {
			if err := s.createIngresses(ctx); err != nil {
				return err
			}
			return s.checkGuarded(http.StatusOK)(ctx)
		})
		s.Step("it has no firewall", s.AwaitFirewall(spec.FirewallOff))
		s.Step("an import of an image is interrupted", s.interruptImport)
	})
	s.ShortenAudit()
	s.BuildVersion("2", "all-in-one", "3.0.0")
	s.Step("the plan lists the consequences for this site", s.checkPlan)
	s.Step("update to these sources", s.updateTo("2"))
	s.AuditSteps()
	s.Step("the ingress is refused", s.checkGuarded(http.StatusServiceUnavailable))
	s.Step("the site has the new defaults, and the old ones as settings", s.awaitMigration)
	s.Step("the virtual machine has not restarted since the boot", s.checkStarts(3))
	s.Step("nor has any pod", s.checkPodsUndisturbed)
	s.Step("create a network and a secret", s.createObjects)
	s.Step("the removal of the operator ends the shared key", s.endSharedKey)
	s.Step("no alarm of the old defaults remains", s.awaitRetiredAlarms)
	s.Step("roll back to 0.4", func(ctx context.Context) error {
		begin := time.Now()
		if err := s.Roost(ctx, "host", "rollback", "controller-0"); err != nil {
			return err
		}
		return s.AwaitComponents(ctx, "0.4", begin, allComponents())
	})
	s.WithReleased(e2e.PreviousRelease, func() {
		s.Step("the firewall still enforces", s.AwaitFirewall(spec.FirewallEnforce))
		s.Step("the ingress is still refused", s.checkGuarded(http.StatusServiceUnavailable))
		s.Step("the pod and the virtual machine run", s.checkStarts(4))
		s.Step("the network and the secret remain", s.checkObjects)
	})
}

func (s *site) updateTo(n string) func(context.Context) error {
	return func(ctx context.Context) error {
		begin := time.Now()
		if err := s.UpdateAll(n, "controller-0")(ctx); err != nil {
			return err
		}
		return s.AwaitComponents(ctx, n, begin, allComponents())
	}
}

// checkStarts returns the step that checks that the pods work, and that the virtual machine has started n times.
func (s *site) checkStarts(n int) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := s.forgetCloud(); err != nil {
			return err
		}
		if err := s.CheckWorkload(ctx); err != nil {
			return err
		}
		return s.reachGuest("stored", n)(ctx)
	}
}

// createObjects creates an object in Kubernetes and in OpenStack.
func (s *site) createObjects(ctx context.Context) error {
	if _, err := s.Kubectl(ctx, "", "create", "secret", "generic", "after-update"); err != nil {
		return err
	}
	return s.openstack(ctx, nil, "network", "create", "after-update")
}

// checkObjects checks that the rollback has kept those objects, because no schema has changed.
func (s *site) checkObjects(ctx context.Context) error {
	if _, err := s.Kubectl(ctx, "", "get", "secret", "after-update"); err != nil {
		return err
	}
	return s.openstack(ctx, nil, "network", "show", "after-update")
}

// checkPodsUndisturbed checks that no pod was replaced, and no container has ended, since the end of the update.
func (s *site) checkPodsUndisturbed(ctx context.Context) error {
	var u api.Update
	if err := s.Query(ctx, &u, "update", "status"); err != nil {
		return err
	}
	out, err := s.Kubectl(ctx, "", "get", "pods", "-o", "jsonpath={.items[*].metadata.creationTimestamp} "+
		"{.items[*].status.containerStatuses[*].lastState.terminated.finishedAt}")
	if err != nil || out == "" {
		return fmt.Errorf("there are no pods: %w", err)
	}
	for _, text := range strings.Fields(out) {
		at, err := time.Parse(time.RFC3339, text)
		if err != nil || at.After(u.Hosts[0].Finished) {
			return fmt.Errorf("a pod has changed at %s, after the update's end %s: %w", text, u.Hosts[0].Finished, err)
		}
	}
	return nil
}

// checkGuarded returns the step that expects a status from the ingress that asks for a password, and a page from the
// valid one.
func (s *site) checkGuarded(status int) func(context.Context) error {
	const page = "://" + e2e.PoolFirst + "/health"
	return func(ctx context.Context) error {
		if err := s.AwaitStatus(ctx, "https"+page, "shop.example", http.StatusOK); err != nil {
			return err
		}
		return s.AwaitStatus(ctx, "http"+page, "admin.example", status)
	}
}

// interruptImport leaves a part of an index that is longer than those of the release. Unless it is cleared, the next
// boot cannot import them, and fails its health gate.
func (s *site) interruptImport(ctx context.Context) error {
	return s.Script(ctx, s.Controller, `export CONTAINERD_NAMESPACE=k8s.io
		head -c 4000 /dev/urandom | ctr content ingest --expected-size 5000 tar-index.json || true
		ctr content active | grep tar-index.json`)
}

func (s *site) checkPlan(ctx context.Context) error {
	var out strings.Builder
	cmd := s.Command(ctx, "update", "start", s.Depot("2"), "--dry-run")
	cmd.Stdout = &out
	cmd.Stderr = &out
	err := s.Run(cmd)
	fmt.Fprint(s.Out, out.String())
	for _, want := range []string{
		"default/guarded", "default/exposed", "firewall", "diskEncryption", "protectHosts", "nodePortAddresses",
		"osdMemory", "memoryOverhead", "shared",
	} {
		if !strings.Contains(out.String(), want) {
			err = errors.Join(err, fmt.Errorf("the plan does not mention %q", want))
		}
	}
	return err
}

func (s *site) awaitMigration(ctx context.Context) error {
	err := s.Eventually(ctx, func() error {
		var c spec.SiteConfig
		status, err := s.SiteStatus(ctx)
		if err != nil {
			return err
		}
		if err := s.Query(ctx, &c, "site", "config"); err != nil {
			return err
		}
		k := c.Kubernetes
		p := status.Placement
		switch {
		case c.DiskEncryption != spec.EncryptionAuto || k.NodePortAddresses != spec.PrimaryAddress:
			return fmt.Errorf("diskEncryption is %q, and nodePortAddresses %q", c.DiskEncryption, k.NodePortAddresses)
		case k.ProtectHosts == nil || !*k.ProtectHosts:
			return errors.New("protectHosts is not true")
		case !p.AutoOSDMemory || !p.AutoMemoryOverhead:
			return fmt.Errorf("memory is reserved for Ceph: %t, for QEMU: %t", p.AutoOSDMemory, p.AutoMemoryOverhead)
		}
		return nil
	})
	if err != nil {
		return err
	}
	_, err = s.AwaitHost(ctx, "controller-0", e2e.Ready(time.Time{}, allComponents()...))
	if err != nil {
		return err
	}
	if err := s.Roost(ctx, "site", "config", "history"); err != nil {
		return err
	}
	return s.Roost(ctx, "site", "status")
}

// awaitRetiredAlarms takes until ten minutes after the boot, when the host reports which of its checks are gone.
func (s *site) awaitRetiredAlarms(ctx context.Context) error {
	s.AllowIdle(10*time.Minute + e2e.IdleLimit)
	return s.AwaitAlarms(ctx, func(alarms []api.Alarm) bool {
		return !slices.ContainsFunc(alarms, func(a api.Alarm) bool {
			kind, _ := catalogue.Get(a.Kind)
			return kind.Retired && e2e.IsPresent(a)
		})
	})
}

const sharedStatus = "CEPH_ARGS= ceph --conf shared/ceph.conf --keyring shared/ceph.client.admin.keyring status"

func (s *site) issueSharedKey(ctx context.Context) error {
	if err := s.Roost(ctx, "operator", "add", "bob", "--role", "admin", "--file", s.Path("bob.json")); err != nil {
		return err
	}
	if err := s.Roost(ctx, "ceph", "access", s.Path("access", "shared")); err != nil {
		return err
	}
	return s.StockScript(ctx, sharedStatus)
}

func (s *site) endSharedKey(ctx context.Context) error {
	if err := s.Roost(ctx, "ceph", "access", s.Path("access", "own")); err != nil {
		return err
	}
	if err := s.StockScript(ctx, sharedStatus); err != nil {
		return err
	}
	if err := s.Roost(ctx, "operator", "remove", "bob", "--yes"); err != nil {
		return err
	}
	if err := s.Eventually(ctx, func() error {
		return s.StockScript(ctx, sharedStatus+" 2>&1 | grep -i 'permission denied'")
	}); err != nil {
		return err
	}
	if _, err := s.AwaitHost(ctx, "controller-0", e2e.Ready(time.Time{}, allComponents()...)); err != nil {
		return err
	}
	return s.StockScript(ctx, ". own/ceph.env; ceph status")
}

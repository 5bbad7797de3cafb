package kubernetes

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes/networkpolicy"
)

// isUninstalled returns nil if Kubernetes is not installed on the running machine.
func (a *Agent) isUninstalled(context.Context) error {
	for _, dir := range []string{runDir, unitDir + "/kubelet.service", netFile} {
		if _, err := os.Stat(filepath.Join("/", a.Root, dir)); err == nil {
			return fmt.Errorf("not removed yet: /%s", dir)
		}
	}
	return nil
}

// uninstall stops Kubernetes and removes its configuration. It keeps keys and state, in case the host runs Kubernetes
// again.
func (a *Agent) uninstall(ctx context.Context) error {
	a.observe(func(s *api.KubernetesStatus) { *s = api.KubernetesStatus{} })
	a.Enforcer.SetTarget(nil)
	if a.Metrics != nil {
		a.Metrics.SetTarget(nil)
	}
	everything := plan{roles: roles{control: true, member: true}, volumes: true, snapshots: true, ingress: true}
	everything.localDriver = a.hasLocalDriver()
	for _, u := range slices.Backward(everything.units()) {
		if err := a.removeUnit(ctx, u.Name); err != nil {
			return err
		}
	}
	if err := a.Machine.StopUnit(ctx, "kubepods.slice"); err != nil { // pods outlive the kubelet
		return err
	}
	program := ""
	for _, name := range []string{networkpolicy.Table, poolTable, "ip kube-proxy", "ip6 kube-proxy"} {
		// kube-proxy does not remove its tables, which affect ports of this host
		program += "table " + name + " {\n}\ndelete table " + name + "\n"
	}
	if err := a.Machine.Load(ctx, program); err != nil {
		return err
	}
	for _, dir := range []string{netFile, runtimeExtra, runDir} {
		if err := os.RemoveAll(filepath.Join("/", a.Root, dir)); err != nil {
			return err
		}
	}
	return nil
}

// removeUnit stops a unit and deletes its file.
func (a *Agent) removeUnit(ctx context.Context, unit string) error {
	if err := a.Machine.StopUnit(ctx, unit); err != nil {
		return err
	}
	return os.RemoveAll(filepath.Join("/", a.Root, unitDir, unit))
}

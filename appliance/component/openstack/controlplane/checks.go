package controlplane

import (
	"context"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/spec"
)

// Checks returns the health checks of the control plane and of all VMs.
func (a *Agent) Checks() []component.Check {
	return []component.Check{
		{Source: "openstack", Find: a.findAPIs},
		{Source: "openstack-machines", Find: a.findInstances, ErrorKind: "openstack-database-down"},
		{Source: "openstack-queue", Find: a.findQueue, Every: 30 * time.Second},
		{Source: "openstack-stranded", Find: a.findStranded},
		{Source: "openstack-capacity", Find: a.findCapacity, Every: time.Minute},
		{Source: "openstack-volume", Find: a.findFullVolume, Every: time.Minute},
		{Source: "openstack-certificates", Find: a.findCertificates, Every: 10 * time.Minute},
	}
}

// findAPIs detects APIs that do not respond.
func (a *Agent) findAPIs(ctx context.Context, c *spec.Config, f *component.Faults) error {
	r, err := a.newReconciler(c)
	if err != nil {
		return err
	}
	projects := deployment.AllProjects()
	errs := make([]error, len(projects))
	var group sync.WaitGroup
	for i, x := range projects {
		if !a.RespondedRecently(x.Name) {
			group.Go(func() { errs[i] = r.ProbeAPI(x)(ctx) })
		}
	}
	group.Wait()
	reportAPIs(f, projects, errs)
	return nil
}

// reportAPIs adds a condition for each API that does not respond. If none responds, the proxy is at fault.
func reportAPIs(f *component.Faults, projects []deployment.Project, errs []error) {
	if !slices.Contains(errs, nil) {
		f.Add("openstack-silent", "openstack/service/all", nil,
			"none of OpenStack's services responds: "+errs[0].Error()).Severity = api.Critical
		return
	}
	for i, x := range projects {
		if errs[i] == nil {
			continue
		}
		c := f.Add("openstack-silent", "openstack/service/"+x.Name, nil, errs[i].Error())
		c.Next = "roost host logs " + f.Node + " --unit " + deployment.UnitOf(x.Name) + " --priority warning"
		if x.Name == "keystone" {
			c.Severity = api.Critical
		}
	}
}

// findCertificates detects an overdue renewal of the API certificate.
func (a *Agent) findCertificates(_ context.Context, _ *spec.Config, f *component.Faults) error {
	chain, err := a.Keys.Read(openstack.CertServer + ".crt")
	if err == nil {
		f.Certificates("openstack", map[string][]byte{openstack.CertServer: chain})
	}
	return err
}

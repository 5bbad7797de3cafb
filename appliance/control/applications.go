package control

import (
	"context"
	"maps"

	"roost/appliance/api"
	"roost/appliance/api/poll/call"
	"roost/appliance/component"
	"roost/appliance/component/application"
	"roost/appliance/component/application/helm"
	"roost/appliance/component/kubernetes"
	"roost/appliance/component/volume/freeze"
	"roost/appliance/server"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

// applicationModule creates the manager of roost app.
func (c *Control) applicationModule() module {
	access := kubernetes.Applications{Secrets: func(ctx context.Context) (component.Secrets, error) {
		return c.components.Secrets(ctx, api.Kubernetes)
	}}
	flusher := claimFlusher{c.store, c.claims().List, call.NewCaller[string, struct{}](freeze.FlushTopic)}
	c.applications = application.New(application.Config{
		Store: c.store, Site: c.configs.Site, Configure: c.configureApplication, Registry: c.images,
		Kubernetes: access, Helm: helm.Run, Flush: flusher.flush, Log: c.config.Log,
	})
	return module{
		routes: server.ApplicationRoutes(c.applications), topic: flusher.hosts.Topic(), run: c.applications.Run,
	}
}

func (c *Control) configureApplication(
	ctx context.Context, by store.Actor, revision int64, name string, entry spec.Application,
) error {
	want, err := c.configs.ShowSite(ctx, 0)
	if err != nil {
		return err
	}
	list := map[string]spec.Application{}
	maps.Copy(list, want.Applications)
	list[name] = entry
	want.Applications = list
	want.Revision = revision
	_, err = c.configs.ChangeSite(ctx, by, want)
	return err
}

// applicationPackages is for the registry, which is created before the manager of applications.
func (c *Control) applicationPackages(ctx context.Context) ([]images.Digest, error) {
	return c.applications.Packages(ctx)
}

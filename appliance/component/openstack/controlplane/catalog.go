package controlplane

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack/identity/v3/endpoints"
	"github.com/gophercloud/gophercloud/v2/openstack/identity/v3/projects"
	"github.com/gophercloud/gophercloud/v2/openstack/identity/v3/roles"
	"github.com/gophercloud/gophercloud/v2/openstack/identity/v3/services"
	"github.com/gophercloud/gophercloud/v2/openstack/identity/v3/users"

	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/session"
)

// configurator compares the resources in OpenStack with the plan, and may create or change them.
type configurator struct {
	*session.Session
	plan deployment.Plan
	act  bool // create and change resources; otherwise report the first difference
}

// configurator returns a configurator with the session of the administrator.
func (r *reconciler) configurator(ctx context.Context, act bool) (*configurator, error) {
	s, err := r.CurrentSession(ctx)
	if err != nil {
		return nil, err
	}
	return &configurator{Session: s, plan: r.Plan, act: act}, nil
}

// catalogProjects returns the projects that have an entry in the service catalog.
func catalogProjects() (list []deployment.Project) {
	for _, x := range deployment.AllProjects() {
		if x.Kind != "" {
			list = append(list, x)
		}
	}
	return list
}

// ensure reports a difference from the configuration or, if c.act is set, fixes it by calling apply.
func (c *configurator) ensure(resource string, apply func() error) error {
	if !c.act {
		return fmt.Errorf("%s is missing or differs from the configuration", resource)
	}
	if err := apply(); err != nil {
		return fmt.Errorf("cannot create or change %s: %w", resource, err)
	}
	return nil
}

func (r *reconciler) hasCatalog(ctx context.Context) error {
	c, err := r.configurator(ctx, false)
	if err != nil {
		return err
	}
	return c.catalog(ctx)
}

// ensureCatalog updates the catalog. If the admin password differs from the site's, it resets that first.
func (r *reconciler) ensureCatalog(ctx context.Context) error {
	c, err := r.configurator(ctx, true)
	if gophercloud.ResponseCodeIs(err, http.StatusUnauthorized) {
		if err := r.Machine.RunUnit(ctx, unitBootstrap); err != nil {
			return err
		}
		c, err = r.configurator(ctx, true)
	}
	if err != nil {
		return err
	}
	return c.catalog(ctx)
}

// catalog reconciles the keystone resources of every site: services, endpoints, users and their roles.
func (c *configurator) catalog(ctx context.Context) error {
	identity := c.Service("identity")
	if err := c.endpoints(ctx, identity); err != nil {
		return err
	}
	service, err := c.project(ctx, identity, "service")
	if err != nil {
		return err
	}
	admin, err := c.project(ctx, identity, "admin")
	if err != nil {
		return err
	}
	for _, name := range openstack.ServiceUsers() {
		if err := c.user(ctx, identity, name, service, "admin", "service"); err != nil {
			return err
		}
	}
	for name, role := range sharedUsers(c.plan) {
		if err := c.user(ctx, identity, name, admin, role); err != nil {
			return err
		}
	}
	return c.rotatePasswords(ctx)
}

func (c *configurator) endpoints(ctx context.Context, identity *gophercloud.ServiceClient) error {
	page, err := services.List(identity, nil).AllPages(ctx)
	if err != nil {
		return fmt.Errorf("cannot read catalog: %w", err)
	}
	existing, err := services.ExtractServices(page)
	if err != nil {
		return fmt.Errorf("cannot read catalog: %w", err)
	}
	page, err = endpoints.List(identity, nil).AllPages(ctx)
	if err != nil {
		return fmt.Errorf("cannot read catalog: %w", err)
	}
	registered, err := endpoints.ExtractEndpoints(page)
	if err != nil {
		return fmt.Errorf("cannot read catalog: %w", err)
	}
	for _, x := range catalogProjects() {
		id := ""
		for _, s := range existing {
			if s.Type == x.Kind {
				id = s.ID
			}
		}
		if id == "" {
			err := c.ensure("service "+x.Title, func() error {
				created, err := services.Create(ctx, identity, services.CreateOpts{Type: x.Kind,
					Extra: map[string]any{"name": x.Title}}).Extract()
				if err == nil {
					id = created.ID
				}
				return err
			})
			if err != nil {
				return err
			}
		}
		for _, kind := range []gophercloud.Availability{gophercloud.AvailabilityPublic,
			gophercloud.AvailabilityInternal} {
			if err := c.endpoint(ctx, identity, registered, id, kind, c.plan.URL(x.Port, x.Path)); err != nil {
				return fmt.Errorf("%s: %w", x.Title, err)
			}
		}
	}
	return nil
}

func (c *configurator) endpoint(
	ctx context.Context, identity *gophercloud.ServiceClient, registered []endpoints.Endpoint, service string,
	kind gophercloud.Availability, url string,
) error {
	region := c.plan.Spec.Region
	for _, e := range registered {
		if e.ServiceID != service || e.Availability != kind || e.Region != region {
			continue
		}
		if e.URL == url {
			return nil
		}
		return c.ensure("endpoint "+url,
			func() error { return endpoints.Update(ctx, identity, e.ID, endpoints.UpdateOpts{URL: url}).Err })
	}
	return c.ensure("endpoint "+url, func() error {
		return endpoints.Create(ctx, identity, endpoints.CreateOpts{Availability: kind, Region: region, URL: url,
			ServiceID: service}).Err
	})
}

// project returns the ID of a project in the default domain.
func (c *configurator) project(
	ctx context.Context, identity *gophercloud.ServiceClient, name string,
) (id string, err error) {
	page, err := projects.List(identity, projects.ListOpts{Name: name, DomainID: "default"}).AllPages(ctx)
	if err != nil {
		return "", fmt.Errorf("cannot find project %s: %w", name, err)
	}
	list, err := projects.ExtractProjects(page)
	if err != nil {
		return "", fmt.Errorf("cannot find project %s: %w", name, err)
	}
	if len(list) > 0 {
		return list[0].ID, nil
	}
	err = c.ensure("project "+name, func() error {
		created, err := projects.Create(ctx, identity, projects.CreateOpts{Name: name, DomainID: "default"}).Extract()
		if err == nil {
			id = created.ID
		}
		return err
	})
	return id, err
}

// user ensures a user with roles on a project.
func (c *configurator) user(
	ctx context.Context, identity *gophercloud.ServiceClient, name, project string, wanted ...string,
) error {
	page, err := users.List(identity, users.ListOpts{Name: name, DomainID: "default"}).AllPages(ctx)
	if err != nil {
		return fmt.Errorf("cannot find user %s: %w", name, err)
	}
	list, err := users.ExtractUsers(page)
	if err != nil {
		return fmt.Errorf("cannot find user %s: %w", name, err)
	}
	id := ""
	if len(list) > 0 {
		id = list[0].ID
	} else if err := c.ensure("user "+name, func() error {
		created, err := users.Create(ctx, identity, users.CreateOpts{Name: name, DomainID: "default",
			DefaultProjectID: project,
			Password:         c.plan.Secrets[openstack.UserSecret(name)],
			Extra:            userAttributes(c.plan),
			Options: map[users.Option]any{users.IgnorePasswordExpiry: true,
				users.IgnoreLockoutFailureAttempts: true}}).Extract()
		if err == nil {
			id = created.ID
		}
		return err
	}); err != nil {
		return err
	}
	return c.grant(ctx, identity, id, name, project, wanted)
}

// grant gives a user roles on a project.
func (c *configurator) grant(
	ctx context.Context, identity *gophercloud.ServiceClient, user, name, project string, wanted []string,
) error {
	yes := true
	page, err := roles.ListAssignments(identity, roles.ListAssignmentsOpts{UserID: user, ScopeProjectID: project,
		IncludeNames: &yes}).AllPages(ctx)
	if err != nil {
		return fmt.Errorf("cannot find roles of %s: %w", name, err)
	}
	list, err := roles.ExtractRoleAssignments(page)
	if err != nil {
		return fmt.Errorf("cannot find roles of %s: %w", name, err)
	}
	has := map[string]bool{}
	for _, a := range list {
		has[a.Role.Name] = true
	}
	for _, role := range wanted {
		if has[role] {
			continue
		}
		err := c.ensure("role "+role+" of "+name, func() error {
			return assign(ctx, identity, role, roles.AssignOpts{UserID: user, ProjectID: project})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// assign assigns the role with a name.
func assign(ctx context.Context, identity *gophercloud.ServiceClient, role string, to roles.AssignOpts) error {
	existing, err := listAll(ctx, roles.List(identity, roles.ListOpts{Name: role}), roles.ExtractRoles)
	if err != nil {
		return err
	}
	if len(existing) == 0 {
		return errors.New("keystone has no such role")
	}
	return roles.Assign(ctx, identity, existing[0].ID, to).ExtractErr()
}

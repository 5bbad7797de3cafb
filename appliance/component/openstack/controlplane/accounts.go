package controlplane

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack/identity/v3/groups"
	"github.com/gophercloud/gophercloud/v2/openstack/identity/v3/roles"
	"github.com/gophercloud/gophercloud/v2/openstack/identity/v3/users"
	"github.com/gophercloud/gophercloud/v2/pagination"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
)

// Each operator has a personal keystone user, in the group of their role. The groups have the roles on projects.
// Deleting a user also ends its tokens, application credentials and trusts. The site's store is the only source, so a
// restore of keystone's database brings no access back.
const (
	accountNote = "Personal account of an operator, managed by Roost" // description of such users
	groupPrefix = "roost-"                                            // precedes the role in the name of a group
)

// sharedUsers returns the keystone role of each user that operators share.
func sharedUsers(p deployment.Plan) map[string]string {
	if p.Accounts.Personal() {
		return nil
	}
	return openstack.OperatorUsers()
}

// accountStep returns the step that reconciles the personal users.
func (r *reconciler) accountStep() component.Step {
	run := func(act bool) func(context.Context) error {
		return func(ctx context.Context) error {
			if r.Accounts == nil {
				return nil
			}
			c, err := r.configurator(ctx, act)
			if err != nil {
				return err
			}
			return c.syncAccounts(ctx)
		}
	}
	return r.Throttled(component.Step{Name: "operators", Check: run(false), Apply: run(true), Limit: time.Minute,
		Serves: component.Always})
}

// listAll returns all items of a list.
func listAll[T any](
	ctx context.Context, list pagination.Pager, extract func(pagination.Page) ([]T, error),
) ([]T, error) {
	page, err := list.AllPages(ctx)
	if err != nil {
		return nil, err
	}
	return extract(page)
}

// syncAccounts revokes access first, so that no other failure can delay that.
func (c *configurator) syncAccounts(ctx context.Context) error {
	identity := c.Service("identity")
	all, err := listAll(ctx, users.List(identity, users.ListOpts{DomainID: "default"}), users.ExtractUsers)
	if err != nil {
		return fmt.Errorf("cannot list users: %w", err)
	}
	ids := map[string]string{}
	for _, u := range all {
		ids[u.Name] = u.ID
		err = errors.Join(err, c.revoke(ctx, identity, u))
	}
	if err != nil {
		return err
	}
	projects := map[string]string{}
	for _, name := range append(slices.Collect(maps.Keys(c.plan.Spec.Projects)), "admin") {
		projects[name], err = c.project(ctx, identity, name)
		if err != nil {
			return err
		}
	}
	for role, keystoneRole := range openstack.OperatorUsers() {
		group, err := c.group(ctx, identity, groupPrefix+role)
		if err != nil {
			return err
		}
		if err := errors.Join(c.grantGroup(ctx, identity, group, keystoneRole, projects),
			c.members(ctx, identity, group, role, ids, projects["admin"])); err != nil {
			return fmt.Errorf("group %s: %w", groupPrefix+role, err)
		}
	}
	return nil
}

// revoke deletes a personal user whose account has ended, and disables a shared one that is retired.
func (c *configurator) revoke(ctx context.Context, identity *gophercloud.ServiceClient, u users.User) error {
	current := slices.ContainsFunc(c.plan.Accounts.Users, func(a api.Account) bool { return a.User == u.Name })
	switch {
	case u.Description == accountNote && !current:
		return c.ensure("the removal of user "+u.Name, func() error { return users.Delete(ctx, identity, u.ID).Err })
	case openstack.OperatorUsers()[u.Name] != "" && u.Enabled == c.plan.Accounts.Personal():
		return c.ensure("shared user "+u.Name, func() error {
			return users.Update(ctx, identity, u.ID, users.UpdateOpts{Enabled: new(!u.Enabled)}).Err
		})
	}
	return nil
}

// group ensures a group, and returns its ID.
func (c *configurator) group(
	ctx context.Context, identity *gophercloud.ServiceClient, name string,
) (id string, err error) {
	list, err := listAll(ctx, groups.List(identity, groups.ListOpts{Name: name, DomainID: "default"}),
		groups.ExtractGroups)
	if err != nil {
		return "", fmt.Errorf("cannot find group %s: %w", name, err)
	}
	if len(list) > 0 {
		return list[0].ID, nil
	}
	err = c.ensure("group "+name, func() error {
		created, err := groups.Create(ctx, identity, groups.CreateOpts{Name: name, DomainID: "default"}).Extract()
		if err == nil {
			id = created.ID
		}
		return err
	})
	return id, err
}

// grantGroup gives a group a role on projects, whose IDs are given by name.
func (c *configurator) grantGroup(
	ctx context.Context, identity *gophercloud.ServiceClient, group, role string, projects map[string]string,
) error {
	has, err := listAll(ctx, roles.ListAssignments(identity,
		roles.ListAssignmentsOpts{GroupID: group, IncludeNames: new(true)}), roles.ExtractRoleAssignments)
	if err != nil {
		return fmt.Errorf("cannot find its roles: %w", err)
	}
	for name, id := range projects {
		granted := func(a roles.RoleAssignment) bool { return a.Scope.Project.ID == id && a.Role.Name == role }
		if slices.ContainsFunc(has, granted) {
			continue
		}
		if err := c.ensure("role "+role+" on project "+name, func() error {
			return assign(ctx, identity, role, roles.AssignOpts{GroupID: group, ProjectID: id})
		}); err != nil {
			return err
		}
	}
	return nil
}

// members ensures the personal users of a role in their group. ids has the existing users by name.
func (c *configurator) members(
	ctx context.Context, identity *gophercloud.ServiceClient, group, role string, ids map[string]string, project string,
) error {
	has, err := listAll(ctx, users.ListInGroup(identity, group, nil), users.ExtractUsers)
	if err != nil {
		return fmt.Errorf("cannot list its users: %w", err)
	}
	for _, a := range c.plan.Accounts.Users {
		if a.Role != role || slices.ContainsFunc(has, func(u users.User) bool { return u.Name == a.User }) {
			continue
		}
		if err := c.ensure("user "+a.User, func() error {
			if ids[a.User] == "" {
				created, err := users.Create(ctx, identity, users.CreateOpts{Name: a.User, DomainID: "default",
					Description: accountNote, DefaultProjectID: project, Password: c.plan.Password(a.User),
					Extra: userAttributes(c.plan),
					// With another password, the credentials that the site issues would not work.
					Options: map[users.Option]any{users.IgnorePasswordExpiry: true, "lock_password": true},
				}).Extract()
				if err != nil {
					return err
				}
				ids[a.User] = created.ID
			}
			return users.AddToGroup(ctx, identity, group, ids[a.User]).Err
		}); err != nil {
			return err
		}
	}
	return nil
}

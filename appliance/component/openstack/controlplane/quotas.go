package controlplane

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/gophercloud/gophercloud/v2"

	"roost/appliance/component/openstack/nova"
)

// quotaSet describes the project quotas of one service.
type quotaSet struct {
	kind   string // service type
	path   string // path of a project's quotas, without the project ID
	object string // JSON key that contains them
	names  map[string]string
}

// quotas returns the quota sets of all services. They map the names of the openstack command to those of the API.
func quotas() []quotaSet {
	return []quotaSet{
		{"compute", "os-quota-sets/", "quota_set", map[string]string{
			"cores": "cores", "instances": "instances", "key-pairs": "key_pairs", "properties": "metadata_items",
			"ram":           "ram",
			"server-groups": "server_groups", "server-group-members": "server_group_members",
		}},
		{"network", "quotas/", "quota", map[string]string{
			"floating-ips": "floatingip", "networks": "network", "ports": "port", "rbac-policies": "rbac_policy",
			"routers":   "router",
			"secgroups": "security_group", "secgroup-rules": "security_group_rule", "subnetpools": "subnetpool",
			"subnets": "subnet",
		}},
		{"volumev3", "os-quota-sets/", "quota_set", map[string]string{
			"backup-gigabytes": "backup_gigabytes", "backups": "backups", "gigabytes": "gigabytes",
			"per-volume-gigabytes": "per_volume_gigabytes",
			"snapshots":            "snapshots", "volumes": "volumes",
		}},
	}
}

// liftQuotas removes the limits on the VMs of the default project in a new cloud. That is one without flavors, which
// are created next. Operators can set quotas afterwards, and those of older clouds remain.
func (c *configurator) liftQuotas(ctx context.Context) error {
	var page struct{ Flavors []struct{} }
	compute := &nova.Client{Session: c.Session}
	if err := compute.Do(ctx, http.MethodGet, "flavors?is_public=None&limit=1", nil, &page); err != nil {
		return fmt.Errorf("cannot read flavors: %w", err)
	}
	if len(page.Flavors) > 0 {
		return nil
	}
	desired := map[string]int{}
	for _, name := range []string{
		"cores", "instances", "ram", "key-pairs", "ports", "floating-ips", "gigabytes", "snapshots", "volumes",
	} {
		desired[name] = -1
	}
	maps.Copy(desired, c.plan.Spec.Projects["admin"])
	return c.tenant(ctx, "admin", desired)
}

// tenant ensures a project with the operators' roles and its quotas.
func (c *configurator) tenant(ctx context.Context, name string, desired map[string]int) error {
	identity := c.Service("identity")
	id, err := c.project(ctx, identity, name)
	if err != nil {
		return err
	}
	for user, role := range sharedUsers(c.plan) {
		if err := c.user(ctx, identity, user, id, role); err != nil {
			return err
		}
	}
	left := maps.Clone(desired)
	for _, l := range quotas() {
		serviceQuotas := map[string]int{}
		for quota, api := range l.names {
			if n, ok := left[quota]; ok {
				serviceQuotas[api] = n
				delete(left, quota)
			}
		}
		if err := c.quota(ctx, l, id, serviceQuotas); err != nil {
			return fmt.Errorf("quotas of project %s: %w", name, err)
		}
	}
	if len(left) > 0 {
		return fmt.Errorf("cannot set quotas of project %s: no service has the quotas %s", name,
			strings.Join(slices.Sorted(maps.Keys(left)), ", "))
	}
	return nil
}

// quota ensures the quotas of a project in one service. desired uses the names of its API.
func (c *configurator) quota(ctx context.Context, l quotaSet, project string, desired map[string]int) error {
	if len(desired) == 0 {
		return nil
	}
	client := c.Service(l.kind)
	url := client.ServiceURL(l.path + project)
	var have map[string]map[string]any
	if _, err := client.Get(ctx, url, &have, nil); err != nil {
		return err
	}
	for name, want := range desired {
		if is, ok := have[l.object][name].(json.Number); ok && is.String() == strconv.Itoa(want) {
			// gophercloud decodes numbers as json.Number.
			delete(desired, name)
		}
	}
	if len(desired) == 0 {
		return nil
	}
	return c.ensure(strings.Join(slices.Sorted(maps.Keys(desired)), ", "), func() error {
		_, err := client.Put(ctx, url, map[string]any{l.object: desired}, nil,
			&gophercloud.RequestOpts{OkCodes: []int{http.StatusOK}})
		return err
	})
}

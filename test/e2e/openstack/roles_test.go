package openstack

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"roost/test/e2e"
)

// rights are rules of OpenStack's services with those who may do what they are about: a for admin, m for member, r for
// reader; first to what is of their own project, then to what is of another.
func rights() map[string]map[string]string {
	const sees, changes, manages = "amr a", "am a", "a a"
	return map[string]map[string]string{
		"cinder": {
			"volume:get": sees, "volume:create": changes, "volume:extend": changes, "volume:delete": changes,
			"volume:retype":          changes,
			"volume:create_snapshot": changes, "volume:delete_snapshot": changes, "backup:create": changes,
			"backup:delete":          changes,
			"volume:create_transfer": changes, "volume:update_volume_metadata": changes,
			"volume:attachment_create":               changes,
			"volume_extension:volume_actions:attach": changes, "volume_extension:volume_actions:detach": changes,
			"volume_extension:volume_actions:upload_image": changes, "volume_extension:type_create": manages,
		},
		"nova": {
			"os_compute_api:servers:show": sees, "os_compute_api:servers:create": changes,
			"os_compute_api:servers:delete": changes,
			"os_compute_api:servers:resize": changes, "os_compute_api:os-volumes-attachments:create": changes,
			"os_compute_api:os-remote-consoles": changes, "os_compute_api:os-flavor-manage:create": manages,
		},
		"neutron": {
			"get_network": sees, "create_network": changes, "delete_network": changes, "create_port": changes,
			"delete_router":              changes,
			"create_security_group_rule": changes, "create_floatingip": changes,
			"create_network:provider:network_type": manages,
		},
		"glance": {
			"get_image": sees, "add_image": changes, "delete_image": changes, "upload_image": changes,
			"modify_image":    changes,
			"publicize_image": manages,
		},
		"keystone": {
			"identity:list_users": manages, "identity:create_user": manages, "identity:delete_project": manages,
			"identity:create_grant": manages,
		},
		"placement": {
			"placement:resource_providers:list": manages, "placement:resource_providers:create": manages,
			"placement:allocations:delete": manages,
		},
	}
}

// judgeRights asks each service's own rules, with the settings that it runs with, and then has a reader try.
func (s *site) judgeRights(ctx context.Context) error {
	s.AllowIdle(10 * time.Minute) // one silent program makes all the requests
	program, err := os.ReadFile(s.Testdata("rights.py"))
	if err != nil {
		return err
	}
	if err := s.Upload(ctx, "rights.py", string(program)); err != nil {
		return err
	}
	for service, rules := range rights() {
		settings := "/run/roost/openstack/" + map[bool]string{true: "glance-api",
			false: service}[service == "glance"] + ".conf"
		names := slices.Sorted(maps.Keys(rules))
		out, err := s.Exec(
			ctx,
			s.Controller,
			strings.Join(append([]string{"python3", e2e.ClientDir + "/rights.py", service, settings}, names...), " "),
		)
		if err != nil {
			return err
		}
		for i, line := range strings.Split(strings.TrimSpace(out), "\n") {
			if want := names[i] + " " + rules[names[i]]; line != want {
				return fmt.Errorf("%s says %q, want %q", service, line, want)
			}
		}
	}
	return s.tryReader(ctx)
}

func (s *site) tryReader(ctx context.Context) error {
	for _, args := range [][]string{
		{"user", "create", "bob", "--password", "readers-only"},
		{"role", "add", "--user", "bob", "--project", "judge", "reader"},
	} {
		if err := s.openstack(ctx, nil, args...); err != nil {
			return err
		}
	}
	bob := []string{"--os-username", "bob", "--os-password", "readers-only", "--os-project-name", "judge"}
	if _, err := s.openstackText(ctx, append(bob, "volume", "list")...); err != nil {
		return err
	}
	_, err := s.openstackText(ctx, append(bob, "volume", "create", "--size", "1", "bobs")...)
	if err == nil {
		return errors.New("a reader made a volume")
	}
	if !strings.Contains(err.Error(), "403") && !strings.Contains(err.Error(), "disallowed by policy") {
		return fmt.Errorf("a reader is refused for another reason: %w", err)
	}
	return nil
}

package openstack

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"roost/appliance/spec"
	"roost/test/e2e"
)

// configureOpenStack replaces the site's OpenStack settings with JSON text, and waits until they are applied.
func (s *site) configureOpenStack(ctx context.Context, text string) error {
	start := time.Now()
	desired := &spec.OpenStack{}
	if err := json.Unmarshal([]byte(text), desired); err != nil {
		return err
	}
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.OpenStack = desired }); err != nil {
		return err
	}
	_, err := s.AwaitHost(ctx, "controller-0", e2e.Ready(start, "openstack-controller"))
	return err
}

// cloudSettings declares one object of each type. The image is a file of the controller.
const cloudSettings = `{
	"projects": {"declared": {"cores": %d, "instances": 5, "key-pairs": 7, "networks": 3, "secgroup-rules": -1, "volumes": 4}},
	"flavors":  {"declared": {"cpus": 2, "memory": %d, "disk": 3}},
	"networks": {"declared": {"subnet": "192.168.8.0/24", "gateway": "192.168.8.254", "dns": ["192.0.2.53"]}},
	"images":   {"declared": {"url": "file://` + e2e.ClientDir + `/declared", "sha256": "%s", "format": "raw"}}
}`

// declareCloud declares a project with quotas, a flavor, a network and an image, and then changes them.
func (s *site) declareCloud(ctx context.Context) error {
	before := ""
	for n, cores := range []int{11, 13} {
		sum, err := s.Exec(ctx, s.Controller,
			fmt.Sprintf(
				"mkdir -p %[1]s; head -c %[2]d /dev/urandom >%[1]s/declared; sha256sum <%[1]s/declared | head -c 64",
				e2e.ClientDir, 3000000+n))
		if err != nil {
			return err
		}
		if err := s.configureOpenStack(ctx, fmt.Sprintf(cloudSettings, cores, 300+n, sum)); err != nil {
			return err
		}
		var image struct{ ID string }
		if err := s.openstack(ctx, &image, "image", "show", "declared"); err != nil {
			return err
		}
		if image.ID == before {
			return fmt.Errorf("the declared image is still %s", before)
		}
		before = image.ID
		if err := s.checkDeclared(ctx, cores, 300+n, 3000000+n, sum); err != nil {
			return err
		}
	}
	return nil
}

// checkDeclared compares the declared objects with the output of the stock client.
func (s *site) checkDeclared(ctx context.Context, cores, memory, size int, sum string) error {
	var quotas []struct {
		Resource string
		Limit    int
	}
	if err := s.openstack(ctx, &quotas, "quota", "show", "declared"); err != nil {
		return err
	}
	have := map[string]any{}
	for _, q := range quotas {
		have[q.Resource] = float64(q.Limit)
	}
	err := compareFields(have, map[string]any{"cores": cores, "instances": 5, "key-pairs": 7, "networks": 3,
		"secgroup-rules": -1, "volumes": 4})
	if err != nil {
		return fmt.Errorf("quotas: %w", err)
	}
	for _, noun := range []struct {
		name string
		want map[string]any
	}{
		{"flavor", map[string]any{"vcpus": 2, "ram": memory, "disk": 3}},
		{"network", map[string]any{"shared": true, "router:external": false}},
		{
			"subnet",
			map[string]any{
				"cidr": "192.168.8.0/24", "gateway_ip": "192.168.8.254", "dns_nameservers": []any{"192.0.2.53"},
			},
		},
		{"image", map[string]any{"status": "active", "size": size, "visibility": "public", "disk_format": "raw"}},
	} {
		have := map[string]any{}
		if err := s.openstack(ctx, &have, noun.name, "show", "declared"); err != nil {
			return err
		}
		if err := compareFields(have, noun.want); err != nil {
			return fmt.Errorf("%s: %w", noun.name, err)
		}
	}
	got, err := s.Exec(ctx, s.Controller, "cd "+e2e.ClientDir+
		"; rm -f saved; OS_CLOUD="+e2e.SiteName+
		" openstack image save --file saved declared; sha256sum <saved | head -c 64")
	if err == nil && got != sum {
		err = fmt.Errorf("the image is of a file with SHA-256 %s, want %s", got, sum)
	}
	return err
}

// compareFields compares the fields that want has.
func compareFields(have, want map[string]any) error {
	var wrong []string
	for _, name := range slices.Sorted(maps.Keys(want)) {
		got, err := json.Marshal(have[name]) // numbers of either kind look alike
		if err != nil {
			return err
		}
		wanted, err := json.Marshal(want[name])
		if err != nil {
			return err
		}
		if !bytes.Equal(got, wanted) {
			wrong = append(wrong, fmt.Sprintf("%s is %s, want %s", name, got, wanted))
		}
	}
	if len(wrong) > 0 {
		return fmt.Errorf("%s", strings.Join(wrong, "; "))
	}
	return nil
}

// refuseVolume asks for a volume where the site has no storage for any.
func (s *site) refuseVolume(ctx context.Context) error {
	if err := s.openstack(ctx, nil, "volume", "create", "none", "--size", "1"); err != nil {
		return err
	}
	if _, err := s.awaitVolume(ctx, "none", "error"); err != nil {
		return err
	}
	var messages []struct {
		Message string `json:"User Message"`
	}
	if err := s.openstack(ctx, &messages, "--os-volume-api-version", "3.3", "volume", "message", "list"); err != nil {
		return err
	}
	if len(messages) == 0 || !strings.Contains(messages[0].Message, "Could not find any available weighted backend") {
		return fmt.Errorf("cinder reports %+v", messages)
	}
	return s.openstack(ctx, nil, "volume", "delete", "none")
}

package admin

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"roost/appliance/component/ceph/pool"
	"roost/images/subprocess"
)

// listTimeout is the time for listing all objects of a pool. Each request of the listing has a shorter one.
const listTimeout = 30 * time.Minute

// OtherPools returns the pools with objects, except the given ones and those of the manager, CephFS and the gateway.
func (a Access) OtherPools(ctx context.Context, known []string) (names []string, err error) {
	var usage struct {
		Pools []struct {
			Name  string
			Stats struct{ Objects int64 }
		}
	}
	if err := a.query(ctx, &usage, "df"); err != nil {
		return nil, fmt.Errorf("cannot list the pools of Ceph: %w", err)
	}
	known = append(slices.Clone(known), ".mgr", pool.Metadata, pool.Files, pool.Zones)
	for _, p := range usage.Pools {
		if p.Stats.Objects > 0 && !slices.Contains(known, p.Name) && !strings.HasPrefix(p.Name, "default.rgw.") {
			names = append(names, p.Name)
		}
	}
	return names, nil
}

// imageObject matches a line of rados ls --all, which is NAMESPACE, a tab and NAME, for an object of RBD, of its
// journals, or of Roost's volume driver.
var imageObject = regexp.MustCompile(`^[^\t]*\t(rbd_|journal\.|journal_data\.|roost\.)`)

// HasPlainObjects reports whether a pool has objects that do not belong to RBD. A pool that does not exist has none.
func (a Access) HasPlainObjects(ctx context.Context, pool string) (bool, error) {
	var pools []string
	if err := a.query(ctx, &pools, "osd", "pool", "ls"); err != nil { // df omits new pools while no manager runs
		return false, fmt.Errorf("cannot list the pools of Ceph: %w", err)
	}
	if !slices.Contains(pools, pool) {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	var messages strings.Builder
	command := a.command(ctx, "rados", "--client-mount-timeout=30", "--rados-osd-op-timeout=60", "--pool="+pool,
		"--all", "ls")
	command.Stderr = &messages
	out, err := command.StdoutPipe()
	if err != nil {
		return false, err
	}
	if err := command.Start(); err != nil {
		return false, err
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if !imageObject.Match(lines.Bytes()) {
			cancel()
			_ = command.Wait() // it has been killed
			return true, nil
		}
	}
	if err := command.Wait(); err != nil {
		return false, fmt.Errorf("cannot list the objects of the pool %s: %w", pool,
			sanitize(&subprocess.Error{Err: err, Messages: strings.TrimSpace(messages.String())}))
	}
	return false, nil
}

// automaticOption matches SECTION/NAME of the options that Roost sets, and of those that OSDs and librbd set.
var automaticOption = regexp.MustCompile(`^(global/(` +
	`osd_pool_default_(size|min_size|crush_rule)|mon_allow_pool_size_one|mon_warn_on_pool_no_redundancy|` +
	`mon_osd_(blocklist_default_expire|min_down_reporters|down_out_subtree_limit)|mon_max_pg_per_osd|` +
	`ms_(client|cluster|service|mon_service)_mode|ms_bind_msgr1|rbd_default_map_options|` +
	`mon_client_ping_(interval|timeout)|rbd_config_pool_override_update_timestamp)|` +
	`mgr/mgr/prometheus/[^/]+/server_addr|osd\.\d+/osd_mclock_max_capacity_iops_(hdd|ssd))$`)

// Options returns the names of the options that admins have set with ceph config or for a pool, sorted. Values can be
// secrets.
func (a Access) Options(ctx context.Context) (names []string, err error) {
	var dump []struct{ Section, Mask, Name string }
	if err := a.query(ctx, &dump, "config", "dump"); err != nil {
		return nil, fmt.Errorf("cannot list the options of Ceph: %w", err)
	}
	for _, o := range dump {
		if o.Mask != "" || !automaticOption.MatchString(o.Section+"/"+o.Name) {
			names = append(names, o.Name)
		}
	}
	ofPools, err := a.poolOptions(ctx)
	names = append(names, ofPools...)
	slices.Sort(names)
	return slices.Compact(names), err
}

// poolOptions returns pool/POOL/quota for each quota, and pool/POOL/OPTION for each option of rbd config pool.
func (a Access) poolOptions(ctx context.Context) (names []string, err error) {
	var pools []struct {
		Name         string         `json:"pool_name"`
		MaxBytes     uint64         `json:"quota_max_bytes"`
		MaxObjects   uint64         `json:"quota_max_objects"`
		Applications map[string]any `json:"application_metadata"`
	}
	if err := a.query(ctx, &pools, "osd", "pool", "ls", "detail"); err != nil {
		return nil, fmt.Errorf("cannot list the pools of Ceph: %w", err)
	}
	for _, p := range pools {
		var options []string
		if p.Applications["rbd"] != nil {
			options, err = a.imageOptions(ctx, p.Name)
			if err != nil {
				return names, fmt.Errorf("cannot list the RBD options of the pool %s: %w", p.Name, err)
			}
		}
		if p.MaxBytes > 0 || p.MaxObjects > 0 {
			options = append(options, "quota")
		}
		for _, option := range options {
			names = append(names, "pool/"+p.Name+"/"+option)
		}
	}
	return names, nil
}

// imageOptions returns the names of the options of RBD that a pool overrides.
func (a Access) imageOptions(ctx context.Context, pool string) (names []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	command := a.command(ctx, "rbd", "config", "pool", "list", "--format=json", pool)
	out, err := subprocess.Output(command)
	if err != nil {
		return nil, sanitize(err)
	}
	var options []struct{ Name, Source string }
	if err := json.Unmarshal(out, &options); err != nil {
		return nil, err
	}
	for _, o := range options {
		if o.Source == "pool" {
			names = append(names, o.Name)
		}
	}
	return names, nil
}

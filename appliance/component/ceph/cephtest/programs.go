package cephtest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/pool"
	"roost/appliance/component/ceph/replication"
	"roost/appliance/component/ceph/units"
)

// Run is the ceph program.
func (w *World) Run(_ context.Context, input []byte, program string, args ...string) ([]byte, error) {
	if program == "python3" && bytes.Contains(input, []byte("mon_command")) {
		input = nil
		program = "ceph"
		args = args[2:]
	}
	w.Mu.Lock()
	defer w.Mu.Unlock()
	if slices.Equal(args, []string{"--version"}) && program != w.Maps.Broken {
		return nil, nil
	}
	if !w.OwnQuorum() && !w.Peers.Quorum {
		return nil, errors.New("timed out")
	}
	if out, known, err := w.runMonitorCommand(input, args); known {
		return out, err
	}
	if program == "radosgw-admin" {
		return nil, w.makeUser(input, args)
	}
	if program == "crushtool" {
		return w.runCrushtool(args)
	}
	if out, known, err := w.runMapCommand(input, args); known {
		return out, err
	}
	if program != "ceph" || args[0] != "--connect-timeout" || strings.Contains(strings.Join(args, " "), "==") {
		return nil, fmt.Errorf("cannot run %s %q", program, args)
	}
	args = args[2:]
	keyring := filepath.Join(w.Root, units.ConfDir, "ceph.client.admin.keyring")
	keeper := args[0] == "--name" && args[1] == cephx.UserBootstrap
	if keeper {
		keyring = args[3]
		args = args[4:]
	}
	line := strings.TrimSuffix(strings.Join(args, " "), " --format json")
	if _, err := os.Stat(keyring); err != nil ||
		keeper && !slices.Contains([]string{"osd new", "osd dump", "osd purge", "pg stat"}, args[0]+" "+args[1]) {
		return nil, fmt.Errorf("access denied to %s: %w", line, err)
	}
	switch {
	case line == "config dump":
		return json.Marshal(slices.Collect(maps.Values(w.Options)))
	case line == "pg stat":
		return json.Marshal(map[string]any{"pg_ready": true, "pg_summary": map[string]any{
			"num_pg_by_state": []any{map[string]any{"name": w.groupState(), "num": 33}}, "num_pgs": 33}})
	case strings.HasPrefix(line, "osd new "):
		return w.newOSD(args[2], input)
	}
	if err := w.act("ceph %s", line); err != nil {
		return nil, err
	}
	switch fields := strings.Fields(line); fields[1] + " " + fields[2] {
	case "import --in-file":
		w.Users += string(input)
	case "set global":
		w.Options[fields[3]] = map[string]string{"section": "global", "name": fields[3], "value": fields[4]}
	case "set mgr":
		w.metricsAddress = fields[4]
	case "new " + pool.FileSystem:
		i := slices.IndexFunc(w.Pools, func(p client.Pool) bool { return p.Name == fields[3] })
		w.Pools[i].Applications[pool.FileSystem] = map[string]any{"metadata": pool.FileSystem}
		w.files = true
	case "subvolumegroup create":
		if !w.files || fields[4] != pool.SharedGroup {
			return nil, fmt.Errorf("no file system for %s", line)
		}
		w.shared = true
	case "pool create":
		size, _ := strconv.Atoi(w.Options["osd_pool_default_size"]["value"]) // 0 fails the step
		w.Pools = append(w.Pools, client.Pool{Name: fields[3], Groups: 16, Size: size,
			MinSize:      replication.MinSize(size),
			Applications: map[string]map[string]any{}})
	case "pool application":
		i := slices.IndexFunc(w.Pools, func(p client.Pool) bool { return p.Name == fields[4] })
		if fields[3] == "set" {
			w.Pools[i].Applications[fields[5]][fields[6]] = fields[7]
			return nil, nil
		}
		if fields[3] == "rm" {
			delete(w.Pools[i].Applications[fields[5]], fields[6])
			return nil, nil
		}
		w.Pools[i].Applications[fields[5]] = map[string]any{}
	case "pool set":
		return nil, w.setPool(fields[3], fields[4], fields[5])
	default:
		return nil, fmt.Errorf("unknown command %s", line)
	}
	return nil, nil
}

// setPool refuses what Ceph refuses, and resets min_size as it does.
func (w *World) setPool(name, setting, value string) error {
	n, err := strconv.Atoi(value)
	p := &w.Pools[slices.IndexFunc(w.Pools, func(p client.Pool) bool { return p.Name == name })]
	switch {
	case err != nil:
		return err
	case p.Type == client.Erasure:
		return errors.New("can not change the size of an erasure-coded pool")
	case setting == "size" && n == 1 && w.Options["mon_allow_pool_size_one"]["value"] != "true":
		return errors.New("configuring pool size as 1 is disabled by default")
	case setting == "size":
		least, _ := strconv.Atoi(w.Options["osd_pool_default_min_size"]["value"])
		p.Size = n
		p.MinSize = min(least, n)
	case n > p.Size:
		return fmt.Errorf("pool min_size must be between 1 and size, which is set to %d", p.Size)
	default:
		p.MinSize = n
	}
	return nil
}

func (w *World) newOSD(uuid string, input []byte) ([]byte, error) {
	var secret struct {
		Key string `json:"cephx_secret"`
	}
	if err := json.Unmarshal(input, &secret); err != nil || secret.Key == "" {
		return nil, fmt.Errorf("no secret in %q: %w", input, err)
	}
	id := 0
	for _, m := range w.OSDs {
		if m.UUID == uuid && w.logins[uuid] == secret.Key {
			return fmt.Appendf(nil, "%d\n", m.ID), nil
		}
		id = max(id, m.ID+1)
	}
	if err := w.act("ceph osd new"); err != nil {
		return nil, err
	}
	w.OSDs = append(w.OSDs, client.OSD{ID: id, UUID: uuid, In: 1, State: []string{"new"}})
	w.logins[uuid] = secret.Key
	return fmt.Appendf(nil, "%d\n", id), nil
}

func (w *World) status() []byte {
	health := map[string]any{"status": "HEALTH_OK"}
	for _, m := range w.OSDs {
		if w.Units[fmt.Sprintf("ceph-osd@%d.service", m.ID)] != "active" {
			health = map[string]any{"status": "HEALTH_WARN",
				"checks": map[string]any{
					"OSD_DOWN": map[string]any{"summary": map[string]any{"message": "1 osds down"}}}}
		}
	}
	services := map[string]string{}
	if w.Units["ceph-mgr@one.service"] == "active" {
		services["prometheus"] = "http://" + w.metricsAddress + ":9283/"
	}
	files := map[string]any{"by_rank": []any{}, "epoch": w.filesEpoch}
	if w.files {
		files["id"] = 1
	}
	if w.files && w.serves("ceph-mds@one.service", cephx.MetadataUser("one")) {
		files["by_rank"] = []any{map[string]any{"status": "up:active"}}
	}
	b, err := json.Marshal(map[string]any{
		"quorum_names": []string{"one"}, "health": health, "mgrmap": map[string]any{"available": len(services) > 0,
			"services": services}, "fsmap": files,
		"pgmap": map[string]any{"pgs_by_state": []any{map[string]any{"state_name": w.groupState(), "count": 33}}},
	})
	if err != nil {
		w.T.Error(err)
	}
	return b
}

// groupState is the state of all placement groups.
func (w *World) groupState() string { return cmp.Or(w.Groups, "active+clean") }

package admin

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/spec"
)

// adminWith returns an admin whose programs are shell scripts.
func adminWith(t *testing.T, scripts map[string]string) Access {
	dir := t.TempDir()
	for name, script := range scripts {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return Access{component.Secrets{cephx.SecretSeed: make([]byte, 32)}, &api.Placement{}}
}

func TestFailureToCreateBackupUserIsRepeated(t *testing.T) {
	attempts := filepath.Join(t.TempDir(), "attempts")
	a := adminWith(t, map[string]string{"ceph": "printf x >>" + attempts + "; echo timed out >&2; exit 1"})
	var creator BackupUserCreator
	for range 3 {
		if err := creator.Ensure(t.Context(), a, &spec.Config{}); !strings.Contains(fmt.Sprint(err), "timed out") {
			t.Error(err)
		}
	}
	if got, _ := os.ReadFile(attempts); len(got) != 1 {
		t.Errorf("%d attempts", len(got))
	}
}

// The names are those that Ceph 18.2 has listed for a pool with images, clones, a group, a journal and a namespace.
func TestPlainObjects(t *testing.T) {
	const images = `printf '\t%s\n' journal.102d50b92421 rbd_children rbd_data.102598f410ca.0000000000000000 \
		rbd_directory rbd_group_directory rbd_group_header.102fd2ea580 rbd_header.102598f410ca rbd_id.a rbd_info \
		rbd_mirroring rbd_namespace rbd_object_map.102598f410ca rbd_task rbd_trash rbd_trash_purge_schedule
		printf 'ns\trbd_id.n\n'
		`
	for _, c := range []struct {
		pool, rados string
		has, fails  bool
	}{
		{pool: "volumes", rados: images},
		{pool: "absent", rados: "exit 1"},
		{pool: "volumes", rados: images + "exit 1", fails: true},
		{pool: "volumes", rados: images + `printf '\tprobe\n'; exec sleep 600`, has: true},
		{pool: "volumes", rados: images + `printf 'rbd_app\tprobe\n'`, has: true},
	} {
		a := adminWith(t, map[string]string{"ceph": `echo '["volumes"]'`, "rados": c.rados})
		if has, err := a.HasPlainObjects(t.Context(), c.pool); has != c.has || (err != nil) != c.fails {
			t.Errorf("%+v: %t, %v", c, has, err)
		}
	}
}

func TestOptionsOfAdmins(t *testing.T) {
	a := adminWith(t, map[string]string{"ceph": `case "$*" in *detail*) echo []; exit; esac; echo '[
		{"section": "global", "name": "mon_client_ping_interval", "mask": ""},
		{"section": "global", "name": "rbd_config_pool_override_update_timestamp", "mask": ""},
		{"section": "mgr", "name": "mgr/prometheus/one/server_addr", "mask": ""},
		{"section": "osd.12", "name": "osd_mclock_max_capacity_iops_hdd", "mask": ""},
		{"section": "global", "name": "mon_max_pg_per_osd", "mask": "host:one"},
		{"section": "osd", "name": "osd_max_backfills", "mask": "class:ssd"},
		{"section": "osd.1", "name": "osd_max_backfills", "mask": ""}]'`})
	if got, err := a.Options(t.Context()); fmt.Sprint(got) != "[mon_max_pg_per_osd osd_max_backfills]" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

func TestOptionsOfPools(t *testing.T) {
	a := adminWith(t, map[string]string{
		"ceph": `case "$*" in *dump*) echo []; exit; esac; echo '[
			{"pool_name": "cephfs.data", "quota_max_objects": 5, "application_metadata": {"cephfs": {}}},
			{"pool_name": "cinder", "quota_max_bytes": 0, "application_metadata": {"rbd": {}}},
			{"pool_name": "volumes", "quota_max_bytes": 9, "application_metadata": {"rbd": {}}}]'`,
		"rbd": `case "$*" in *cinder) source=config;; *) source=pool; esac
			echo '[{"name": "rbd_qos_bps_limit", "source": "'$source'"}]'`,
	})
	const want = "[pool/cephfs.data/quota pool/volumes/quota pool/volumes/rbd_qos_bps_limit]"
	if got, err := a.Options(t.Context()); fmt.Sprint(got) != want || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

// A new option of Roost would otherwise raise an alarm on every site.
func TestOwnOptionsAreAutomatic(t *testing.T) {
	for _, file := range []string{"options.go", "encryption.go"} {
		source, err := os.ReadFile(filepath.Join("../coordinator", file))
		names := regexp.MustCompile(`"([a-z]+_[a-z0-9_]+)"`).FindAllSubmatch(source, -1)
		if err != nil || len(names) == 0 {
			t.Fatal(file, names, err)
		}
		for _, name := range names {
			if !automaticOption.MatchString("global/" + string(name[1])) {
				t.Errorf("add %s to automaticOption", name[1])
			}
		}
	}
}

func TestOnlyUsersOfApplicationsAreRestored(t *testing.T) {
	const random = "AQBlZ3tnAAAAABAAq0GVx5iDLqCcX1BdWmD0bw=="
	derived := cephx.KeyOf([]byte("seed"), "user")
	for _, c := range []struct {
		user User
		want bool
	}{
		{User{Name: "client.till", Key: random, Caps: map[string]string{"mon": "allow r"}}, true},
		{User{Name: "client.operator.till", Key: random}, true},
		{User{Name: "client.bootstrap-till", Key: random}, true},
		{User{Name: "client.operator.ann-0123abcd", Key: derived}, false},
		{User{Name: "client.kubernetes-2", Key: derived}, false},
		{User{Name: "client.bootstrap-rbd-mirror", Key: random}, false},
		{User{Name: "osd.0", Key: random}, false},
		{User{Name: "client.a]\n[client.admin", Key: random}, false},
		{User{Name: "client.till", Key: random + "\n"}, false},
		{User{Name: "client.till", Key: random, Caps: map[string]string{"--out-file": "x"}}, false},
	} {
		_, args, err := c.user.addition()
		if (err == nil) != c.want || strings.Contains(strings.Join(args, " "), c.user.Key) {
			t.Errorf("%+v: %q, %v", c.user, args, err)
		}
	}
}

package vm

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"roost/appliance/api"
)

// savedVM has one port whose MAC address is free, and one whose address is in use. The second network and a
// security group have the IDs of another site.
const savedVM = `{
"server": {"flavor": {"vcpus": 1, "ram": 512}, "metadata": {"roost:tpm": "2.0"}},
"volumes": {"sda": {"id": "a", "volume_image_metadata": {"hw_disk_bus": "scsi", "checksum": "1"}}, "sdb": {"id": "b"}},
"ports": [
	{"network_id": "n", "mac_address": "02:00:00:00:00:01", "fixed_ips": [{"ip_address": "10.0.0.7"}],
		"port_security_enabled": true, "security_groups": ["deleted", "elsewhere"]},
	{"network_id": "m", "mac_address": "02:00:00:00:00:99", "fixed_ips": [{"ip_address": "10.0.0.99"}]}],
"names": {"m": "private", "elsewhere": "web"}
}`

func restorationOf(definition, failingDisk string) *Restoration {
	return &Restoration{
		DataRestoreRequest: api.DataRestoreRequest{Name: "web"}, Definition: []byte(definition), Job: rand.Text(),
		Note: func(string) {}, Missing: func(string) {},
		Backup: &api.DataBackup{
			Kind: KindVM, Disks: []api.DataBackupDisk{{Name: "sda", Size: 1}, {Name: "sdb", Size: 1}},
		},
		Fill: func(_ context.Context, _ *api.DataBackup, disk, _ string) error {
			return map[string]error{failingDisk: errors.New("it is damaged")}[disk]
		},
	}
}

func TestRestore(t *testing.T) {
	s := newSite(t, true)
	empty := s.inventory()
	s.resources["security_groups"] = []object{{"id": "here", "name": "web"}}
	for _, disk := range []string{"", "sdb"} { // the VM, and a volume
		in := restorationOf(savedVM, "sdb")
		in.Disk = disk
		if _, err := s.Restore(t.Context(), alice, in); fmt.Sprint(err) != "it is damaged" || s.inventory() != empty {
			t.Errorf("%v leaves %s", err, s.inventory())
		}
	}
	_, err := s.Restore(t.Context(), alice, restorationOf(strings.ReplaceAll(savedVM, `"n"`, `"gone"`), ""))
	if !api.Conflict.In(err) {
		t.Errorf("without its network: %v", err)
	}
	if op := s.await(s.Restore(t.Context(), alice, restorationOf(savedVM, ""))); op.Error != "" {
		t.Fatal(op.Error)
	}
	server, ports := s.resources["servers"][1], s.resources["ports"][2:]
	got := fmt.Sprintln(s.inventory(), server["flavorRef"], server["metadata"], s.resources["volumes"][2]["name"],
		ports[0]["mac_address"], ports[0]["security_groups"], ports[1]["mac_address"])
	want := "2 servers, 3 volumes, 4 ports, 1 floatingips, 3 images roost.1c.512m.0g " +
		"map[roost:tpm:2.0] web-sdb 02:00:00:00:00:01 [here] <nil>\n"
	if got != want {
		t.Errorf("got  %swant %s", got, want)
	}
}

func TestRestoreAfterFailover(t *testing.T) {
	s, in := newSite(t, true), restorationOf(savedVM, "")
	ctx, deactivate := context.WithCancel(t.Context())
	first, filling := *in, make(chan struct{})
	first.Fill = func(ctx context.Context, _ *api.DataBackup, _, _ string) error {
		close(filling)
		<-ctx.Done()
		return ctx.Err()
	}
	go func() {
		<-filling
		s.stop()
		deactivate()
	}()
	if _, err := s.Restore(ctx, alice, &first); err != context.Canceled {
		t.Fatal(err)
	}
	s.start()
	for _, after := range []string{"an interrupted operation", "a completed one"} {
		_, err := s.Restore(t.Context(), alice, in)
		if got := s.inventory(); err != nil || !strings.HasPrefix(got, "2 servers, 3 volumes, 4 ports") {
			t.Errorf("after %s: %s, %v", after, got, err)
		}
	}
}

func TestCanceledRestore(t *testing.T) {
	for _, by := range []string{"its job", "its operation"} {
		s, in := newSite(t, true), restorationOf(savedVM, "")
		empty, ids := s.inventory(), make(chan string, 1)
		ctx, cancel := context.WithCancel(t.Context())
		in.Fill = func(step context.Context, _ *api.DataBackup, _, _ string) error {
			running, _ := s.running(step)
			if ids <- running[0].ID; by == "its job" {
				cancel()
			} else {
				s.Cancel(step, alice, running[0].ID)
			}
			<-step.Done()
			return errors.New("the worker has stopped")
		}
		_, err := s.Restore(ctx, alice, in)
		op := s.await(s.Operation(t.Context(), <-ids))
		if err == nil || op.Error != api.VMCanceled || s.inventory() != empty {
			t.Errorf("canceled by %s: %v, %+v, %s", by, err, op, s.inventory())
		}
		cancel()
	}
}

func TestReplaceDisks(t *testing.T) {
	s, in := newSite(t, true), restorationOf("", "")
	in.Replaced = &Source{Kind: KindVM, ID: "other"}
	in.Overwrite = func(ctx context.Context) error {
		if _, err := s.Start(ctx, alice, "other"); !strings.Contains(fmt.Sprint(err), ActionRestoreDisks) {
			return fmt.Errorf("a start meanwhile: %v", err)
		}
		return nil
	}
	for _, state := range []string{"active", "suspended", "stopped"} {
		s.find("servers", "other")["OS-EXT-STS:vm_state"] = state
		if _, err := s.Restore(t.Context(), alice, in); (err == nil) != (state == "stopped") {
			t.Errorf("it is %s: %v", state, err)
		}
	}
}

func TestRestoreImage(t *testing.T) {
	const image = `{"image": {"id": "old", "disk_format": "raw", "hw_disk_bus": "scsi", "roost_sha256": "1", "size": 5}}`
	s := newSite(t, true)
	for _, failure := range []error{errors.New("it is damaged"), nil} {
		in := restorationOf(image, "")
		in.Backup = &api.DataBackup{Kind: KindImage, Disks: []api.DataBackupDisk{{Name: "disk", Size: 5}}}
		in.Read = func(_ context.Context, _ string, to io.WriterAt) error {
			_, err := to.WriteAt([]byte("ab"), 2)
			return errors.Join(err, failure)
		}
		if _, err := s.Restore(t.Context(), alice, in); fmt.Sprint(err) != fmt.Sprint(failure) {
			t.Errorf("got %v, want %v", err, failure)
		}
	}
	all := s.resources["images"]
	i := all[len(all)-1]
	got := fmt.Sprintf("%d %q %v %v %v", len(all), s.uploaded, i["name"], i["hw_disk_bus"], i["roost_sha256"])
	if want := `4 "\x00\x00ab\x00" web scsi <nil>`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSources(t *testing.T) {
	s := newSite(t, true)
	s.resources["servers"] = []object{{"id": "a", "image": "", "flavor": object{"ephemeral": 1}}}
	s.resources["volumes"] = []object{
		{"id": "of-a", "attachments": []object{{"server_id": "a"}}}, {"id": "new", "status": "creating"},
		{"id": "orphan", "attachments": []object{{"server_id": "deleted"}}},
	}
	all, err := s.Sources(t.Context())
	var got []string
	for _, source := range all[:3] {
		got = append(got, fmt.Sprintf("%s/%s %t %s", source.Kind, source.ID, source.Outside, source.Unsaved))
	}
	want := "vm/a false ,volume/orphan false ,image/i true the content"
	if err != nil || strings.Join(got, ",") != want {
		t.Errorf("%q, %v", got, err)
	}
	if exists, err := s.Describe(t.Context(), &Source{Kind: KindVM, ID: "deleted"}); exists || err != nil {
		t.Errorf("a deleted VM: %t, %v", exists, err)
	}
}

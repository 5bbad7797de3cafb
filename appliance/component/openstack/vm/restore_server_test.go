package vm

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
)

// richVM has settings of all kinds. Its older port is its second NIC.
const richVM = `{
"server": {"name": "web", "description": "Shop", "locked": true, "tags": ["shop", "roost:operation=old"],
	"metadata": {"owner": "finance"}, "OS-EXT-SRV-ATTR:hostname": "www", "OS-EXT-SRV-ATTR:user_data": "IyE=",
	"flavor": {"vcpus": 1, "ram": 512, "swap": 8, "extra_specs": {"hw:watchdog_action": "reset"}},
	"addresses": {"private": [{"addr": "192.0.2.9", "OS-EXT-IPS:type": "floating", "OS-EXT-IPS-MAC:mac_addr": "m1"}]},
	"os-extended-volumes:volumes_attached": [{"id": "b", "delete_on_termination": false}]},
"keypair": {"name": "clerk", "public_key": "ssh-ed25519 AAAA", "type": "ssh", "user_id": "another"},
"volumes": {"sda": {"id": "a", "name": "web", "volume_image_metadata": {"hw_disk_bus": "scsi", "image_name": "debian"}},
	"sdb": {"id": "b", "name": "archive", "metadata": {"owner": "finance", "readonly": "True"}},
	"sdc": {"id": "c", "bootable": "true", "metadata": {"roost_iso": "setup"}}},
"volumeAttachments": [{"volumeId": "b", "tag": "data"}],
"ports": [{"network_id": "n", "mac_address": "m2", "created_at": "2026-01-01T00:00:00Z", "admin_state_up": false},
	{"network_id": "n", "mac_address": "m1", "created_at": "2026-01-02T00:00:00Z", "security_groups": ["g"],
		"allowed_address_pairs": [{"ip_address": "10.0.0.250", "mac_address": "m1"}], "tags": ["front"],
		"fixed_ips": [{"ip_address": "10.0.0.7"}]}],
"names": {"g": "shop"},
"securityGroups": {"g": {"description": "Tills", "security_group_rules": [
	{"id": "1", "direction": "ingress", "port_range_min": 443, "remote_group_id": "g"},
	{"id": "3", "direction": "ingress", "port_range_min": 443, "remote_group_id": "g", "description": "Duplicate"},
	{"id": "2", "direction": "ingress", "port_range_min": 22, "remote_group_id": "unknown"}]}}
}`

const richDomain = `<domain><os><boot dev="hd"/><boot dev="cdrom"/></os><devices>
	<disk device="disk"><serial>b</serial><target bus="sata"/></disk>
	<disk device="cdrom"><serial>c</serial><target bus="scsi"/></disk>
	<interface><mac address="m1"/></interface><interface><mac address="m2"/></interface></devices></domain>`

// restore runs a restoration, and returns what it has reported.
func (s *site) restore(in *Restoration) (report string) {
	s.t.Helper()
	in.Note = func(text string) { report += "note: " + text + "\n" }
	in.Missing = func(text string) { report += "missing: " + text + "\n" }
	in.PowerOff = s.powerOff
	in.FillLocal = func(_ context.Context, _ *Source, disks []string) error {
		report += fmt.Sprintln("local:", disks)
		return nil
	}
	if err := s.tryRestore(in); err != nil {
		s.t.Fatal(err)
	}
	return report
}

func (s *site) powerOff(_ context.Context, to *Source) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.Copy(s.find("servers", to.ID), object{"OS-EXT-STS:task_state": nil, "OS-EXT-STS:vm_state": "stopped"})
	return nil
}

func checkReport(t *testing.T, report string, want ...string) {
	t.Helper()
	lines := strings.Split(strings.TrimSpace(report), "\n")
	if !slices.EqualFunc(lines, want, strings.HasPrefix) {
		t.Errorf("got\n%swant lines that begin with %q", report, want)
	}
}

func richRestoration() *Restoration {
	in := restorationOf(richVM, "")
	in.Backup.Disks = append(in.Backup.Disks, api.DataBackupDisk{Name: "sdc", Size: 1})
	in.Files = map[string][]byte{domainFile: []byte(richDomain)}
	return in
}

func TestRestoreKeepsSettings(t *testing.T) {
	s := newSite(t, true)
	in := richRestoration()
	s.resources["ports"][1]["fixed_ips"] = []object{{"subnet_id": ""}} // as the fake returns that address
	checkReport(t, s.restore(in), "note: the new security group shop is without a rule",
		"note: the VM has no user data")
	s.checkRequests(
		`"os-set_image_metadata":{"metadata":{"hw_disk_bus":"scsi","image_name":"debian"}}`,
		`POST /volumes … "metadata":{"owner":"finance","roost_operation"`,
		`"os-update_readonly_flag"`, `{"name":"archive"}`,
		`POST /security-group-rules … [{"direction":"ingress","port_range_min":443,`+
			`"remote_group_id":"security_groups … "}]}`,
		`PUT /security-groups/ … {"description":"Tills","name":"shop"}`,
		`POST /ports … "mac_address":"m1" … [{"ip_address":"10.0.0.250"}] … "security_groups":["security_groups`,
		`/tags {"tags":["front"]}`, `POST /floatingips … "floating_ip_address":"192.0.2.9"`,
		`POST /ports … "mac_address":"m2" … "admin_state_up":false`,
		`POST /os-keypairs {"keypair":{"name":"clerk","public_key":"ssh-ed25519 AAAA","type":"ssh"}}`,
		`POST /flavors … "swap":8`, `{"extra_specs":{"hw:watchdog_action":"reset"}}`,
		`POST /servers … "hostname":"www" … "key_name":"clerk" … "metadata":{"owner":"finance"}`+
			` … "tags":["shop","roost:op`+
			` … {"boot_index":-1,"delete_on_termination":false,"destination_type":"volume","device_type":"disk",`+
			`"disk_bus":"sata","source_type":"volume","tag":"data"`+
			` … {"boot_index":1,"delete_on_termination":true,"destination_type":"volume",`+
			`"device_type":"cdrom","disk_bus":"scsi"`,
		`{"lock":null}`, `{"server":{"description":"Shop"}}`)
	if all := strings.Join(s.requests, "\n"); strings.Contains(all, "user_data") || strings.Contains(all, "=old") {
		t.Errorf("the user data or the former mark is restored:\n%s", all)
	}
}

func TestDuplicateRuleIsRestoredOnce(t *testing.T) {
	s := newSite(t, true)
	s.restore(richRestoration())
	if all := strings.Join(s.requests, "\n"); strings.Count(all, `"port_range_min":443`) != 1 {
		t.Errorf("the requests are:\n%s", all)
	}
}

func TestFailedRestoreLeavesNoIncompleteGroup(t *testing.T) {
	s := newSite(t, true)
	s.onChange(func(n int) bool { return strings.HasPrefix(s.requests[n-1], "POST /security-group-rules") })
	err := s.tryRestore(richRestoration())
	if groups := s.resources["security_groups"]; err == nil || len(groups) > 0 {
		t.Errorf("%v leaves %v", err, groups)
	}
}

func TestRestoreTakesRemainingPort(t *testing.T) {
	s := newSite(t, true)
	s.restore(restorationOf(`{"ports": [{"id": "spare", "network_id": "n", "mac_address": "02:00:00:00:00:99"}]}`, ""))
	s.checkRequests(`POST /servers … "networks":[{"port":"spare"}]`)
}

func TestVolumesAreRestoredWithoutCeph(t *testing.T) {
	s := newSite(t, false)
	in := richRestoration()
	in.NoNetwork = true
	in.Hardware = api.VMHardware{Firmware: "uefi", NoExtraSpecs: true}
	checkReport(t, s.restore(in), "note: the VM is without its CD-ROM sdc", "note: the VM has no user data",
		"local: [sda sdb]")
	s.checkRequests(`POST /images … "hw_disk_bus":"scsi" … "hw_firmware_type":"uefi" … "hw_machine_type":"q35"`,
		`POST /flavors … "OS-FLV-EXT-DATA:ephemeral":1,"disk":1`,
		`POST /servers … "source_type":"image" … "disk_bus":"sata","source_type":"blank","volume_size":1}]`)
	if all := strings.Join(s.requests, "\n"); strings.Contains(all, "extra_specs") {
		t.Errorf("the flavor has extra specs:\n%s", all)
	}
}

// TestVolumesOfLocalVM has a VM of release 0.4 whose volumes are items of their own.
func TestVolumesOfLocalVM(t *testing.T) {
	s := newSite(t, true)
	in := restorationOf(`{"server": {"image": {}, "flavor": {"disk": 1, "ephemeral": 1}},
		"volumes": {"vdb": {"id": "saved"}, "vdc": {"id": "excluded"}}}`, "")
	in.Backup.ID = "vm"
	in.Backup.Disks = in.Backup.Disks[:1]
	in.VolumeBackup = func(id string) *api.DataBackup {
		saved := &api.DataBackup{ID: "volume", Disks: []api.DataBackupDisk{{Name: "disk", Size: 1}}}
		return map[string]*api.DataBackup{"saved": saved}[id]
	}
	var filled []string
	in.Fill = func(_ context.Context, from *api.DataBackup, disk, _ string) error {
		filled = append(filled, from.ID+"/"+disk)
		return nil
	}
	checkReport(t, s.restore(in),
		"note: the backup does not have the virtual hardware, which was inferred: firmware bios",
		"missing: its ephemeral disk", "note: its disk vdb is from the backup volume", "missing: its disk vdc")
	if got := fmt.Sprint(filled); got != "[vm/sda volume/disk]" {
		t.Errorf("the volumes have %s", got)
	}
}

// TestVMOfAnotherProject checks that a VM gets neither the network nor the security group of the default project that
// has the name of its own.
func TestVMOfAnotherProject(t *testing.T) {
	const definition = `{"otherProject": true, "server": {"tenant_id": "0123456789abcdef"},
		"volumes": {"sda": {"id": "a"}}, "names": {"own": "private", "g": "default"},
		"ports": [{"network_id": %q, "mac_address": "m", "security_groups": ["g"]}],
		"securityGroups": {"g": {"security_group_rules": [{"port_range_min": 443, "remote_group_id": "g"}]}}}`
	s := newSite(t, true)
	s.resources["security_groups"] = []object{{"id": "admins", "name": "default"}}
	in := restorationOf(fmt.Sprintf(definition, "own"), "")
	if err := s.tryRestore(in); !api.Conflict.In(err) {
		t.Fatalf("with a network of its project: %v", err)
	}
	checkReport(t, s.restore(restorationOf(fmt.Sprintf(definition, "n"), "")), "note: the original belonged to another")
	s.checkRequests(`POST /security-group-rules … "port_range_min":443`,
		`PUT /security-groups/ … "name":"default-01234567"`, `POST /ports … "security_groups":["security_groups`)
	if all := strings.Join(s.requests, "\n"); strings.Contains(all, "admins") {
		t.Errorf("it has a group of the default project:\n%s", all)
	}
	in = restorationOf(fmt.Sprintf(definition, "own"), "")
	in.Name = "moved"
	in.From = &api.DataRepository{}
	s.restore(in)
	if groups := s.resources["security_groups"]; len(groups) != 2 {
		t.Errorf("a second VM of that project, from another site, leaves the groups %v", groups)
	}
}

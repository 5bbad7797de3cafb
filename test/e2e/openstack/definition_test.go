package openstack

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/test/definition"
)

// Cases in the list of permitted differences.
const beside, inPlace, entireSite, anotherSite = "beside", "in place", "entire site", "another site"

func permittedDifferences() (*definition.Permitted, error) {
	list, err := os.ReadFile("testdata/permitted-differences.yaml")
	if err != nil {
		return nil, err
	}
	return definition.ParsePermitted(list)
}

func TestPermittedDifferences(t *testing.T) {
	if _, err := permittedDifferences(); err != nil {
		t.Error(err)
	}
}

func compare(original, restored definition.Fields, restore string) error {
	permitted, err := permittedDifferences()
	if err != nil {
		return err
	}
	return permitted.Compare(original, restored, restore)
}

// definer collects the records of one VM, volume or image.
type definer struct {
	*cloud
	fields       definition.Fields
	placeholders map[string]string // by ID
}

func (c *cloud) newDefiner() *definer {
	return &definer{c, definition.Fields{}, map[string]string{c.token.Project: "PROJECT"}}
}

// add adds a record below a path, which also stands for its ID. Lists without an order are added by their elements.
func (d *definer) add(path string, record object) error {
	if id, ok := record["id"].(string); ok {
		d.placeholders[id] = "<" + strings.ReplaceAll(path, "/", " ") + ">"
	}
	for _, key := range []string{"tags", "security_groups"} {
		if list, ok := record[key].([]any); ok {
			for _, element := range list {
				d.fields[fmt.Sprint(path, "/", key, "/", element)] = "present"
			}
			delete(record, key)
		}
	}
	const volumesKey = "os-extended-volumes:volumes_attached"
	if list, ok := record[volumesKey].([]any); ok {
		byID := object{}
		for _, volume := range list {
			byID[volume.(object)["id"].(string)] = volume
		}
		record[volumesKey] = byID
	}
	dropEmpty(record)
	return d.fields.Add(path, record)
}

// dropEmpty removes an empty description, for which OpenStack returns null or "", and empty metadata.
func dropEmpty(record object) {
	if description, _ := record["description"].(string); description == "" {
		delete(record, "description")
	}
	if metadata, _ := record["metadata"].(object); len(metadata) == 0 {
		delete(record, "metadata")
	}
}

func (d *definer) fetch(ctx context.Context, path, from string) (object, error) {
	record, err := d.record(ctx, from)
	if err != nil {
		return nil, err
	}
	return record, d.add(path, maps.Clone(record))
}

func (d *definer) finish() definition.Fields {
	for id, placeholder := range d.placeholders {
		d.fields.Replace(id, placeholder)
	}
	return d.fields
}

// defineVM returns all that libvirt, Nova, Cinder and Neutron have on record for a VM.
func (s *site) defineVM(ctx context.Context, c *cloud, name string) (definition.Fields, error) {
	var vm api.VM
	if err := s.Query(ctx, &vm, "vm", "show", name); err != nil {
		return nil, err
	}
	d := c.newDefiner()
	server, err := d.fetch(ctx, "server", nova+"servers/"+vm.ID)
	if err != nil {
		return nil, err
	}
	d.placeholders[server["OS-EXT-SRV-ATTR:instance_name"].(string)] = "<domain>"
	if image, ok := server["image"].(object); ok {
		d.placeholders[image["id"].(string)] = "<image>"
	}
	if name, ok := server["key_name"].(string); ok {
		pair, err := d.record(ctx, nova+"os-keypairs/"+name+"?user_id="+server["user_id"].(string))
		if err != nil {
			return nil, err
		}
		if err := d.fields.Add("server/public_key", pair["public_key"]); err != nil {
			return nil, err
		}
	}
	domain, err := s.Exec(ctx, s.Controller, "virsh dumpxml --inactive "+vm.ID)
	if err != nil {
		return nil, err
	}
	if err := d.fields.AddXML("libvirt", []byte(domain)); err != nil {
		return nil, err
	}
	err = d.addVolumes(ctx, vm)
	if err == nil {
		err = d.addPorts(ctx, vm, domain)
	}
	return nameDisks(d.finish()), err
}

func (d *definer) addVolumes(ctx context.Context, vm api.VM) error {
	for i, disk := range slices.DeleteFunc(vm.Disks, func(d api.VMDisk) bool { return d.Volume == "" }) {
		path := "volumes/" + strconv.Itoa(i)
		attachment, err := d.record(ctx, nova+"servers/"+vm.ID+"/os-volume_attachments/"+disk.Volume)
		if err != nil {
			return err
		}
		if err := d.fields.Add(path+"/nova", attachment); err != nil {
			return err
		}
		if _, err := d.fetch(ctx, path, cinder+"volumes/"+disk.Volume); err != nil {
			return err
		}
	}
	return nil
}

// addPorts adds the ports in the order of the NICs, with their security groups and floating IPs.
func (d *definer) addPorts(ctx context.Context, vm api.VM, domain string) error {
	slices.SortFunc(vm.NICs, func(a, b api.VMNIC) int {
		return strings.Index(domain, a.MAC) - strings.Index(domain, b.MAC)
	})
	for i, nic := range vm.NICs {
		path := "ports/" + strconv.Itoa(i)
		port, err := d.fetch(ctx, path, neutron+"ports/"+nic.ID)
		if err != nil {
			return err
		}
		d.placeholders["tap"+nic.ID[:11]] = fmt.Sprintf("<tap %d>", i)
		attachment, attachmentErr := d.record(ctx, nova+"servers/"+vm.ID+"/os-interface/"+nic.ID)
		network, networkErr := d.record(ctx, neutron+"networks/"+port["network_id"].(string))
		floating, floatingErr := d.list(ctx, neutron+"floatingips?port_id="+nic.ID, "floatingips")
		if err := cmp.Or(attachmentErr, networkErr, floatingErr); err != nil {
			return err
		}
		for _, id := range append(network["subnets"].([]any), network["id"]) {
			d.placeholders[id.(string)] = fmt.Sprintf("<%s>", network["name"])
		}
		err = d.fields.Add(path+"/tag", attachment["tag"])
		for _, address := range floating {
			if err == nil {
				err = d.add(path+"/floating", address)
			}
		}
		for _, id := range port["security_groups"].([]any) {
			if err == nil {
				err = d.addGroup(ctx, id.(string))
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *definer) addGroup(ctx context.Context, id string) error {
	group, err := d.record(ctx, neutron+"security-groups/"+id)
	if err != nil {
		return err
	}
	rules := object{}
	for _, element := range group["security_group_rules"].([]any) {
		rule := element.(object)
		dropEmpty(rule)
		name := fmt.Sprintf("%v %v %v %v",
			rule["direction"], rule["ethertype"], rule["protocol"], rule["port_range_min"])
		rules[name] = rule
	}
	group["security_group_rules"] = rules
	return d.add(fmt.Sprint("groups/", group["name"]), group)
}

var numberedDisk = regexp.MustCompile(`^libvirt/devices/disk(\[\d+\])?`)

// nameDisks names each disk in libvirt's XML for its source. libvirt sorts them by their names in Nova.
func nameDisks(fields definition.Fields) definition.Fields {
	out := definition.Fields{}
	for key, value := range fields {
		if disk := numberedDisk.FindString(key); disk != "" {
			source := strings.Trim(cmp.Or(fields[disk+"/source/@file"], fields[disk+"/source/@name"]), `"`)
			key = "libvirt/disks/" + path.Base(source) + strings.TrimPrefix(key, disk)
		}
		out[key] = value
	}
	return out
}

// defineVolume returns the record of a volume.
func (c *cloud) defineVolume(ctx context.Context, name string) (definition.Fields, error) {
	d := c.newDefiner()
	id, err := c.find(ctx, cinder+"volumes?name="+name, "volumes")
	if err == nil {
		_, err = d.fetch(ctx, "volumes/0", cinder+"volumes/"+id)
	}
	return d.finish(), err
}

// defineImage returns the record of an image.
func (c *cloud) defineImage(ctx context.Context, name string) (definition.Fields, error) {
	d := c.newDefiner()
	list, err := c.list(ctx, glance+"images?name="+name, "images")
	if len(list) != 1 {
		return nil, fmt.Errorf("%d images have the name %s: %v", len(list), name, err)
	}
	err = d.add("image", list[0])
	return d.finish(), err
}

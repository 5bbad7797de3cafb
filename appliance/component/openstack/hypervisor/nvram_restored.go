package hypervisor

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
)

// A restore from a backup stores UEFI variables and TPM state in the metadata of the VM's root disk. They thus change
// together with the disks, and need neither the VM's host nor its ID, which a new VM does not have yet. libvirt's hook
// prefers them to all other copies, and the host removes them once the VM runs.

// backupFile returns the name of the file in a backup.
func (n nvram) backupFile() string { return n.image[strings.LastIndex(n.image, "_")+1:] + ".gz" }

// rootMetadata returns the metadata of the disks in Ceph that are the first on their bus, by POOL/NAME.
func (a *Agent) rootMetadata(ctx context.Context, disks []disk) (map[string]map[string]string, error) {
	all := map[string]map[string]string{}
	for _, d := range disks {
		if d.Source.Protocol != "rbd" || !slices.Contains([]string{"vda", "sda", "hda"}, d.Target.Device) {
			continue
		}
		var metadata map[string]string
		out, err := (&deployment.Reconciler{Part: &a.Part, User: "nova"}).RBD(ctx, "image-meta", "list", d.Source.Name)
		if err == nil && len(strings.TrimSpace(string(out))) > 0 { // without metadata, rbd prints nothing
			err = json.Unmarshal(out, &metadata)
		}
		if err != nil {
			return nil, fmt.Errorf("cannot read the metadata of its disk %s: %w", d.Source.Name, err)
		}
		all[d.Source.Name] = metadata
	}
	return all, nil
}

// loadRestoredNVRAM adds the contents that a restore has left for a VM to files.
func (a *Agent) loadRestoredNVRAM(ctx context.Context, d *definition, files map[string][]byte) error {
	all, err := a.rootMetadata(ctx, d.Disks)
	for _, metadata := range all {
		for _, n := range d.nvram() {
			text, found := metadata[openstack.RestoredKey(n.backupFile())]
			if !found {
				continue
			}
			packed, _ := base64.StdEncoding.DecodeString(text) // the checksum reveals an error
			files[n.file], _, err = unpackNVRAM(packed)
			if err != nil {
				return fmt.Errorf("cannot read its restored %s; restore it again: %w", n.what, err)
			}
			a.vms.current.Delete(d.ID)
		}
	}
	return err
}

// removeRestoredNVRAM removes them for a VM that runs. It checks each VM once, in case the daemon has restarted.
func (a *Agent) removeRestoredNVRAM(ctx context.Context, g guest) error {
	if _, done := a.vms.current.Load(g.id); done || len(g.firmware.nvram()) == 0 {
		return nil
	}
	all, err := a.rootMetadata(ctx, g.disks)
	for image, metadata := range all {
		for _, file := range openstack.FirmwareFiles() {
			if _, found := metadata[openstack.RestoredKey(file)]; found && err == nil {
				_, err = a.runRBD(ctx, nil, "image-meta", "remove", image, openstack.RestoredKey(file))
			}
		}
	}
	if err != nil {
		return fmt.Errorf("cannot remove the restored UEFI variables and TPM state of VM %s: %w", g.name, err)
	}
	a.vms.current.Store(g.id, true)
	return nil
}

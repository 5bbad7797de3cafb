package vm

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images/sleep"
)

// Restoration is a request to create a VM, a volume or an image in the default project from a backup, or to replace the
// disks of a VM or volume. The context of its functions has the cause [ErrCanceled] if the operation is canceled.
type Restoration struct {
	api.DataRestoreRequest
	Job    string // identifies the request, which a failover repeats
	Backup *api.DataBackup
	Note   func(text string) // reports a difference from the backup

	Definition []byte // from its [Source]
	// Fill replaces an empty image in Ceph with a disk of the backup.
	Fill func(ctx context.Context, disk, image string) error
	// Read writes the parts of a disk that are not zeros, in ascending order.
	Read func(ctx context.Context, disk string, to io.WriterAt) error

	// On a site without volumes, PowerOff stops a new VM at once, and FillLocal then replaces its disk.
	PowerOff, FillLocal func(context.Context, *Source) error

	Replaced  *Source                     // nil: the request creates an item
	Overwrite func(context.Context) error // replaces its disks
}

// savedPort has the fields of a port that a restore keeps.
type savedPort struct {
	port
	Secured bool     `json:"port_security_enabled"`
	Groups  []string `json:"security_groups"`
}

// saved is a decoded [definition].
type saved struct {
	Server  server
	Ports   []savedPort
	Volumes map[string]volume
	Image   map[string]any
	Names   map[string]string
}

// hardware returns the image properties of a disk.
func (s *saved) hardware(disk string) map[string]string {
	out := map[string]string{}
	for key, value := range s.Image {
		if text, ok := value.(string); ok && isGuestProperty(key) && s.Volumes[disk].ID == "" {
			out[key] = text
		}
	}
	for key, value := range s.Volumes[disk].Image {
		if isGuestProperty(key) {
			out[key] = value
		}
	}
	return out
}

// restoration is the job of a [Restoration].
type restoration struct {
	*creation
	in    *Restoration
	saved saved
}

// Restore runs an operation for a request, and returns its record. Like any creation, that completes or leaves nothing.
// The end of ctx cancels it. If the request has had an operation before, it waits for that, which counts if it
// has completed.
func (m *Manager) Restore(ctx context.Context, by store.Actor, in *Restoration) (*api.VMOperation, error) {
	prefix := fmt.Sprintf("%.4x", sha256.Sum256([]byte(in.Job))) // of the IDs of its operations
	all, err := m.Operations(ctx, "")
	if err != nil {
		return nil, err
	}
	for _, earlier := range all.Items {
		if !strings.HasPrefix(earlier.ID, prefix) {
			continue
		}
		if op, err := m.awaitEnd(ctx, earlier.ID); op == nil || err == nil {
			return op, err
		}
	}
	op, j, err := m.planRestore(ctx, in)
	if err == nil {
		j.operation = prefix + j.operation[len(prefix):]
		err = m.begin(ctx, by, op, j)
	}
	if err != nil {
		return nil, cmp.Or(ctx.Err(), cannot("restore "+api.Sanitize(in.Name, maxName), err))
	}
	defer j.abandoned.Store(true)
	return m.awaitEnd(ctx, op.ID)
}

// awaitEnd returns an operation that has ended, and its error. Otherwise it returns nil, and why it cannot wait.
func (m *Manager) awaitEnd(ctx context.Context, id string) (*api.VMOperation, error) {
	for {
		switch op, err := m.Operation(ctx, id); {
		case err != nil:
			return nil, cmp.Or(ctx.Err(), err)
		case op.State == api.Done:
			return op, nil
		case hasEnded(op):
			return op, errors.New(op.Error)
		case !sleep.For(ctx, m.config.Pause/2):
			return nil, ctx.Err()
		}
	}
}

func (m *Manager) planRestore(ctx context.Context, in *Restoration) (*api.VMOperation, *job, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	c, err := m.connect(ctx)
	if err != nil {
		return nil, nil, err
	}
	c.undoable = true
	r := &restoration{in: in}
	r.creation = &creation{job: newJob(c), request: &api.VMRequest{Name: in.Name}, server: object{}}
	r.detail, r.timeout = "restored from backup "+in.Backup.ID, importTimeout
	op := &api.VMOperation{Name: in.Name}
	if in.Replaced != nil {
		return op, r.job, r.planReplacement(ctx, op)
	}
	return op, r.job, r.planCreation(ctx, op)
}

// planReplacement adds the only step of an operation whose record keeps other operations from starting the VM.
func (r *restoration) planReplacement(ctx context.Context, op *api.VMOperation) error {
	op.Action = ActionRestoreDisks
	r.add("restoring the disks", func(ctx context.Context) error { return r.copy(ctx, r.in.Overwrite) })
	if r.in.Replaced.Kind == KindVolume {
		if op.Name = KindVolume + "/" + r.in.Replaced.ID; !r.in.Replaced.Idle {
			return conflict("detach it first", "it is attached to a VM")
		}
		return nil
	}
	s, err := r.cloud.server(ctx, r.in.Replaced.ID)
	if op.VM = r.in.Replaced.ID; err != nil {
		return err
	}
	// A suspended VM has no disk open either, but its memory would not match the new ones.
	if s.Task != "" || s.State != "stopped" {
		return conflict("run roost vm stop "+s.name()+" first", "it is %s", cmp.Or(s.Task, s.state()))
	}
	return nil
}

func (r *restoration) planCreation(ctx context.Context, op *api.VMOperation) error {
	in := r.in
	if err := cmp.Or(api.ValidateVMName(in.Name), json.Unmarshal(in.Definition, &r.saved)); err != nil {
		return err
	}
	disks := slices.DeleteFunc(slices.Clone(in.Backup.Disks), func(d api.DataBackupDisk) bool {
		if in.Disk != "" {
			return d.Name != in.Disk
		}
		return d.Name != in.Backup.Disks[0].Name && (d.Name == "swap" || r.saved.Volumes[d.Name].Metadata[isoKey] != "")
	})
	if len(disks) == 0 {
		return api.NotFound.Errorf("the backup has no disk %.80q", in.Disk)
	}
	var err error
	switch r.hardware = r.saved.hardware(disks[0].Name); {
	case in.Backup.Kind == KindImage:
		op.Action, err = ActionRestoreImage, r.planImage(ctx)
	case in.Backup.Kind == KindVM && in.Disk == "":
		op.Action, err = ActionCreate, r.planServer(ctx, disks)
	case !r.volumes:
		err = conflict("add Ceph to the site, or use roost backup export", "the site has no volumes")
	default:
		op.Action = ActionRestoreVolume
		r.planVolume(disks[0])
	}
	if !r.volumes {
		return err
	}
	size := 0
	for _, d := range disks {
		size = max(size, gibibytes(d.Size)) // volumes are thin, so the sum may exceed what the site has ever had
	}
	return cmp.Or(err, freeRoom(r.checkPool(ctx, size)))
}

// copy runs a function of the request until the operation is canceled.
func (r *restoration) copy(ctx context.Context, do func(context.Context) error) error {
	ctx, stop := r.untilCanceled(ctx)
	defer stop()
	if err := do(ctx); err != nil {
		return cmp.Or(context.Cause(ctx), r.canceled(ctx), err)
	}
	return nil
}

// restoreDisk returns a marked volume with the content of a disk. Until then, its name warns against its use.
func (r *restoration) restoreDisk(ctx context.Context, d api.DataBackupDisk, name string) (id string, err error) {
	if id, err = r.createVolume(ctx, "incomplete-"+name, gibibytes(d.Size), nil); err != nil {
		return "", err
	}
	err = r.copy(ctx, func(ctx context.Context) error { return r.in.Fill(ctx, d.Name, VolumeImage(id)) })
	if err != nil {
		return "", err
	}
	return id, r.send(ctx, cinder, http.MethodPut, "volumes/"+id, object{"volume": object{"name": name}}, nil)
}

func (r *restoration) planVolume(d api.DataBackupDisk) {
	r.add("restoring the volume", func(ctx context.Context) error {
		id, err := r.restoreDisk(ctx, d, r.in.Name)
		if err == nil && len(r.hardware) > 0 {
			err = r.addRoot(ctx, id)
		}
		if err != nil {
			return err
		}
		return r.remove(ctx, cinder, "volumes/"+id+"/metadata/"+markKey) // the cleanup then leaves it
	})
}

func (r *restoration) planServer(ctx context.Context, disks []api.DataBackupDisk) error {
	was := r.saved.Server.view(nil, nil)
	r.request.OS, r.request.TPM, r.request.StartOrder = was.OS, was.TPM, was.StartOrder
	r.size, r.hardware["hw_disk_bus"] = r.saved.Server.Flavor.withoutDisk(), cmp.Or(r.hardware["hw_disk_bus"], "virtio")
	if r.saved.Server.ConfigDrive != "" { // cloud-init may find the new NICs nowhere else
		r.server["config_drive"] = true
	}
	if r.in.NoNetwork {
		r.saved.Ports = nil
	}
	slices.SortStableFunc(r.saved.Ports, func(a, b savedPort) int { return a.Created.Compare(b.Created) })
	if err := r.matchPorts(ctx); err != nil {
		return err
	}
	if !r.volumes {
		if err := r.addLocalServer(disks); err != nil {
			return err
		}
		return cmp.Or(r.checkName(ctx), r.checkRoom(ctx, r.size, anyHost))
	}
	for i, d := range disks {
		r.add("restoring disk "+d.Name, func(ctx context.Context) error {
			id, err := r.restoreDisk(ctx, d, r.in.Name+"-"+d.Name)
			if err != nil {
				return err
			} else if i == 0 {
				return r.addRoot(ctx, id)
			}
			r.addDevice(id, "disk", r.hardware["hw_disk_bus"])
			r.devices[i]["boot_index"] = -1
			return nil
		})
	}
	r.add("connecting to the networks", r.restorePorts)
	r.add("starting", r.createServer)
	r.add("finishing", r.complete)
	return cmp.Or(r.checkName(ctx), r.checkRoom(ctx, r.size, anyHost))
}

// resource is a network or a security group.
type resource struct{ ID, Name string }

// match returns the ID of a saved resource if that still exists, or else of the only one with its name, as at another
// site. It returns "" if there is none.
func (s *saved) match(id string, all []resource) string {
	if slices.ContainsFunc(all, func(r resource) bool { return r.ID == id }) {
		return id
	}
	name := api.Sanitize(s.Names[id], maxName)
	all = slices.DeleteFunc(slices.Clone(all), func(r resource) bool { return r.Name != name })
	if len(all) != 1 || name == "" {
		return ""
	}
	return all[0].ID
}

// matchPorts gives the saved ports the networks and security groups of this site.
func (r *restoration) matchPorts(ctx context.Context) error {
	var networks []resource
	var page struct {
		Groups []resource `json:"security_groups"`
	}
	list, err := r.networks(ctx)
	if err = cmp.Or(err, r.get(ctx, neutron, "security-groups?project_id="+r.site.Project, &page)); err != nil {
		return err
	}
	for _, n := range list {
		networks = append(networks, resource{ID: n.ID, Name: n.Name})
	}
	name := func(id string) string { return api.Sanitize(cmp.Or(r.saved.Names[id], id), maxName) }
	for i, was := range r.saved.Ports {
		p := &r.saved.Ports[i]
		if p.Network, p.Groups = r.saved.match(was.Network, networks), []string{}; p.Network == "" {
			return conflict("create that, or restore with --no-network and then use roost vm nic",
				"the default project has no network %s, or several", name(was.Network))
		}
		for _, id := range was.Groups {
			if group := r.saved.match(id, page.Groups); group != "" {
				p.Groups = append(p.Groups, group)
			} else {
				r.in.Note(fmt.Sprintf("the port on %s is without its security group %s, which the default project "+
					"does not have", name(was.Network), name(id)))
			}
		}
	}
	return nil
}

func (r *restoration) restorePorts(ctx context.Context) error {
	r.server["networks"] = "none"
	var ports []object
	for _, p := range r.saved.Ports {
		id, err := r.restorePort(ctx, p)
		if err != nil {
			return err
		}
		ports = append(ports, object{"port": id})
		r.server["networks"] = ports
	}
	return nil
}

// restorePort creates a port. It keeps the addresses that are free.
func (r *restoration) restorePort(ctx context.Context, p savedPort) (id string, err error) {
	request := object{
		"name": r.in.Name, "network_id": p.Network, "description": r.mark(),
		"port_security_enabled": p.Secured, "security_groups": p.Groups,
	}
	if len(p.Addresses) == 0 {
		request["fixed_ips"] = []object{}
	}
	if err := r.checkMAC(ctx, p.MAC); err == nil {
		addresses := []object{}
		for _, a := range p.Addresses { // without their subnets, which have other IDs at another site
			addresses = append(addresses, object{"ip_address": a.Address})
		}
		request["mac_address"], request["fixed_ips"] = p.MAC, addresses
	} else if !api.Conflict.In(err) {
		return "", err
	}
	var response struct{ Port port }
	err = r.post(ctx, neutron, "ports", object{"port": request}, &response)
	if hasStatus(err, http.StatusConflict) || hasStatus(err, http.StatusBadRequest) { // it is in use, or in no subnet
		r.in.Note("the port " + p.MAC + " cannot keep its IP address: " + err.Error())
		delete(request, "fixed_ips")
		err = r.post(ctx, neutron, "ports", object{"port": request}, &response)
	}
	return response.Port.ID, err
}

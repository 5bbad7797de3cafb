package vm

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Kinds of a [Source].
const KindVM, KindVolume, KindImage = "vm", "volume", "image"

// Pool is the pool of volumes and of the disks of VMs.
const Pool = "cinder"

// Source is a VM, a volume or an image of any project, as the source of a backup.
type Source struct {
	Kind, ID, Name string
	Unsaved        string // the part of its data that no backup has; empty if there is none
	Outside        bool   // that is its main part, so it can have no backup
	Local          bool   // the item is on the own disk of a host
	NovaDisk       bool   // the item is a VM with a disk that is no volume
	Failed         bool   // the item is a volume in an error status, which may never have had data
	OtherProject   bool   // the item is a VM that is not in the default project

	// [Manager.Describe] sets these.
	Host       string // name of a VM's hypervisor
	Domain     string // its name in libvirt
	Idle       bool   // nothing writes to its disks
	Scratch    bool   // nova has created ephemeral or swap disks in Ceph, which are missing from Disks
	Disks      []SourceDisk
	Definition []byte // JSON, for [Manager.Restore]
}

// SourceDisk is a disk in Ceph.
type SourceDisk struct {
	Name     string
	Image    string // POOL/NAME
	Size     int64  // bytes that OpenStack has on record; 0: none
	Snapshot string // snapshot of an image, which never changes
}

// definition has the resources of a source, as OpenStack's APIs return them. frozen: backups contain it
type definition struct {
	Server  json.RawMessage            `json:"server,omitempty"`
	Ports   []json.RawMessage          `json:"ports,omitempty"`
	Volumes map[string]json.RawMessage `json:"volumes,omitempty"` // volumes by the name of the disk
	// Image of a VM only if it does not boot from a volume.
	Image json.RawMessage `json:"image,omitempty"`

	Names map[string]string `json:"names,omitempty"` // names of the networks and security groups of the ports, by ID

	// Release 0.4 has saved none of these, and no image properties in Server.
	Groups       map[string]json.RawMessage `json:"securityGroups,omitempty"` // security groups of the ports, by ID
	Attachments  json.RawMessage            `json:"volumeAttachments,omitempty"`
	Interfaces   json.RawMessage            `json:"interfaceAttachments,omitempty"`
	KeyPair      json.RawMessage            `json:"keypair,omitempty"`      // the key pair has only the public key
	OtherProject bool                       `json:"otherProject,omitempty"` // the item is not in the default project
}

// VolumeImage returns the image in Ceph of a volume, as POOL/NAME.
func VolumeImage(id string) string { return Pool + "/volume-" + id }

// GlanceImage returns the image in Ceph of an image in glance, as POOL/NAME.
func GlanceImage(id string) string { return "glance/" + id }

// listed has the fields of servers, volumes and images that select the sources.
type listed struct {
	ID, Name, Status, Description, Stores string
	Host                                  string `json:"OS-EXT-SRV-ATTR:host"`
	Project                               string `json:"tenant_id"`
	Size                                  int64
	Image                                 any
	Flavor                                struct{ Ephemeral int }
	Metadata                              map[string]string
	Attachments                           []struct {
		Server string `json:"server_id"`
	}
}

// parseListed decodes a page. The owner of an image can give it properties with any names, such as flavor or Size.
func parseListed(text []byte, isImage bool) (items []listed, err error) {
	if !isImage {
		err = json.Unmarshal(text, &items)
		return items, err
	}
	var images []map[string]any
	err = json.Unmarshal(text, &images)
	for _, i := range images {
		field := func(name string) string { value, _ := i[name].(string); return value }
		size, _ := i["size"].(float64)
		items = append(items, listed{
			ID: field("id"), Name: field("name"), Status: field("status"), Stores: field("stores"), Size: int64(size),
		})
	}
	return items, err
}

// listAll returns all pages of a collection. The path has a query.
func (c *client) listAll(ctx context.Context, s service, path, key string) (all []listed, err error) {
	for marker := ""; ; marker = "&marker=" + all[len(all)-1].ID {
		var page map[string]json.RawMessage
		if err := c.get(ctx, s, path+"&limit=1000"+marker, &page); err != nil {
			return nil, err
		}
		items, err := parseListed(page[key], s == glance)
		if err != nil {
			return nil, err
		}
		all = append(all, items...)
		if len(items) < 1000 {
			return all, nil
		}
	}
}

// Sources returns the VMs, the volumes that are not disks of those, and the images.
func (m *Manager) Sources(ctx context.Context) (out []Source, err error) {
	c, err := m.connect(ctx)
	if err != nil {
		return nil, err
	}
	unconverted := map[string]bool{} // hosts that have yet to move their disks to Ceph
	isLocal := func(host string) bool { return !c.shared || unconverted[host] }
	if err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		for _, h := range store.Hosts().Scan(tx) {
			unconverted[h.Name] = h.Cloud().LocalDisks.Count > 0
		}
		return nil
	}); err != nil {
		return nil, err
	}
	running, err := m.running(ctx)
	if err != nil {
		return nil, err
	}
	isIncomplete := func(volume listed) bool { // an import fills it for up to a week
		return slices.ContainsFunc(running, func(op *api.VMOperation) bool {
			return op.ID == volume.Metadata[markKey] && op.Action == ActionCreate
		})
	}
	servers, serversErr := c.listAll(ctx, nova, "servers/detail?all_tenants=1", "servers")
	var volumes []listed
	var volumesErr error
	if c.volumes {
		volumes, volumesErr = c.listAll(ctx, cinder, "volumes/detail?all_tenants=1", "volumes")
	}
	images, imagesErr := c.listAll(ctx, glance, "images?visibility=all", "images")
	hidden, hiddenErr := c.listAll(ctx, glance, "images?visibility=all&os_hidden=true", "images")
	covered := map[string]bool{} // servers whose backups have their volumes
	add := func(kind string, l listed) *Source {
		out = append(out, Source{Kind: kind, ID: l.ID, Name: api.Sanitize(l.Name, maxName)})
		return &out[len(out)-1]
	}
	for _, l := range servers {
		covered[l.ID] = true
		if l.Status == "BUILD" || l.Description == incomplete {
			continue
		}
		s := add(KindVM, l)
		s.OtherProject = l.Project != c.site.Project()
		s.NovaDisk = l.Image != "" || l.Flavor.Ephemeral > 0
		if l.Image != "" && isLocal(l.Host) {
			s.Local = true
			covered[l.ID] = false
		} else if l.Flavor.Ephemeral > 0 && isLocal(l.Host) {
			s.Unsaved = "the ephemeral disk"
		}
	}
	for _, l := range volumes {
		attached := len(l.Attachments) > 0 && covered[l.Attachments[0].Server]
		hasData := !slices.Contains([]string{"creating", "downloading", "deleting"}, l.Status)
		if !attached && hasData && !isIncomplete(l) {
			add(KindVolume, l).Failed = strings.HasPrefix(l.Status, "error")
		}
	}
	for _, l := range append(images, hidden...) {
		if l.Size == 0 || l.Status != "active" && l.Status != "deactivated" { // that of a VM's snapshot is empty
			continue
		}
		if s, stores := add(KindImage, l), strings.Split(l.Stores, ","); !slices.Contains(stores, "ceph") {
			s.Local = slices.Contains(stores, "local")
			if !s.Local {
				s.Unsaved = "the content"
				s.Outside = true
			}
		}
	}
	return out, cmp.Or(serversErr, volumesErr, imagesErr, hiddenErr)
}

// Describe completes a source with its present state. It returns false if the source has been deleted.
func (m *Manager) Describe(ctx context.Context, s *Source) (exists bool, err error) {
	c, err := m.connect(ctx)
	if err != nil {
		return false, err
	}
	d := &definition{
		Volumes: map[string]json.RawMessage{}, Names: map[string]string{}, Groups: map[string]json.RawMessage{},
	}
	s.Disks = nil
	switch s.Kind {
	case KindVM:
		err = c.describeServer(ctx, s, d)
	case KindVolume:
		var v struct {
			volume
			Project string `json:"os-vol-tenant-attr:tenant_id"`
		}
		if err = c.describeVolume(ctx, s, d, "disk", s.ID); err == nil {
			err = json.Unmarshal(d.Volumes["disk"], &v)
		}
		s.Idle = len(v.Attachments) == 0
		d.OtherProject = v.Project != c.site.Project()
	default:
		s.Idle = true
		s.Disks = []SourceDisk{{Name: "disk", Image: GlanceImage(s.ID), Snapshot: "snap"}}
		var fields object
		if err = c.get(ctx, glance, "images/"+s.ID, &d.Image); err == nil {
			err = json.Unmarshal(d.Image, &fields)
		}
		d.OtherProject = fields["owner"] != c.site.Project()
	}
	if hasStatus(err, http.StatusNotFound) && (s.Kind != KindVM || d.Server == nil) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	s.Definition, err = json.MarshalIndent(d, "", " ")
	return true, err
}

func (c *client) describeVolume(ctx context.Context, s *Source, d *definition, name, id string) error {
	var response struct{ Volume json.RawMessage }
	err := c.get(ctx, cinder, "volumes/"+id, &response)
	var v volume
	if err == nil {
		err = json.Unmarshal(response.Volume, &v)
	}
	d.Volumes[name] = response.Volume
	s.Disks = append(s.Disks, SourceDisk{Name: name, Image: VolumeImage(id), Size: v.Size << 30})
	return err
}

func (c *client) describeServer(ctx context.Context, s *Source, d *definition) error {
	var found struct {
		server
		User    string `json:"user_id"`
		KeyPair string `json:"key_name"`
	}
	if err := c.get(ctx, novaLatest, "servers/"+s.ID, d); err != nil {
		return err
	}
	if err := json.Unmarshal(d.Server, &found); err != nil {
		return err
	}
	if err := found.checkComplete(); err != nil {
		return err
	}
	paths := []string{found.path("os-volume_attachments"), found.path("os-interface")}
	if found.KeyPair != "" { // its user may have deleted it
		paths = append(paths, keyPairPath(found.KeyPair)+"?user_id="+found.User)
	}
	for _, path := range paths {
		if err := ignore(http.StatusNotFound, c.get(ctx, nova, path, d)); err != nil {
			return err
		}
	}
	d.OtherProject = found.Project != c.site.Project()
	s.Host = found.Host
	s.Idle = found.Task == "" && (found.State == "stopped" || found.Host == "")
	s.Domain = found.Domain
	s.Scratch = c.shared && found.Flavor.Ephemeral+found.Flavor.Swap > 0
	disks, err := c.disks(ctx, &found.server)
	if i := slices.IndexFunc(disks, func(d api.VMDisk) bool { return d.Root }); i > 0 {
		disks = slices.Concat(disks[i:i+1], disks[:i], disks[i+1:])
	}
	for _, disk := range disks {
		switch image, _ := found.Image.(map[string]any); {
		case disk.Volume != "": // also a CD-ROM, without which the VM would not start
			err = cmp.Or(err, c.describeVolume(ctx, s, d, disk.Name, disk.Volume))
		case !disk.Root: // the ISO of an installation has its own backup
		case found.Host == "":
			return conflict("unshelve or exclude it", "it is on no host, so it has no root disk")
		default:
			s.Disks = append(s.Disks, SourceDisk{Name: disk.Name, Image: Pool + "/" + s.ID + "_disk", Size: disk.Size})
			id, _ := image["id"].(string)
			err = cmp.Or(err, ignore(http.StatusNotFound, c.get(ctx, glance, "images/"+id, &d.Image)))
		}
	}
	if err == nil && (len(disks) == 0 || !disks[0].Root) {
		return conflict("repair or exclude it", "it has no root disk")
	}
	return cmp.Or(err, c.describePorts(ctx, s, d))
}

func (c *client) describePorts(ctx context.Context, s *Source, d *definition) error {
	var vm server
	if err := json.Unmarshal(d.Server, &vm); err != nil {
		return err
	}
	// Any project can put the VM's ID on a port, but nova attaches only those of the VM's own.
	err := c.get(ctx, neutron, "ports?device_id="+s.ID+"&project_id="+vm.Project, d)
	for _, text := range d.Ports {
		var p savedPort
		if err = cmp.Or(err, json.Unmarshal(text, &p)); err != nil {
			return err
		}
		err = c.describeName(ctx, d, "networks/", p.Network)
		for _, id := range p.Groups {
			err = cmp.Or(err, c.describeGroup(ctx, d, id))
		}
	}
	return err
}

// describeName adds the name of a resource of neutron.
func (c *client) describeName(ctx context.Context, d *definition, collection, id string) error {
	if d.Names[id] != "" {
		return nil
	}
	var response map[string]struct{ Name string }
	err := c.get(ctx, neutron, collection+id+"?fields=name", &response)
	for _, resource := range response {
		d.Names[id] = resource.Name
	}
	return ignore(http.StatusNotFound, err)
}

// describeGroup adds a security group, and the names of those in its rules.
func (c *client) describeGroup(ctx context.Context, d *definition, id string) error {
	if d.Groups[id] != nil {
		return nil
	}
	var response struct {
		Group json.RawMessage `json:"security_group"`
	}
	if err := c.get(ctx, neutron, "security-groups/"+id, &response); err != nil {
		return ignore(http.StatusNotFound, err)
	}
	var group savedGroup
	err := json.Unmarshal(response.Group, &group)
	d.Groups[id] = response.Group
	d.Names[id] = group.Name
	for _, rule := range group.Rules {
		if remote, ok := rule["remote_group_id"].(string); ok {
			err = cmp.Or(err, c.describeName(ctx, d, "security-groups/", remote))
		}
	}
	return err
}

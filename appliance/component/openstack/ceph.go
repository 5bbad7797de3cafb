package openstack

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/gophercloud/gophercloud/v2"
	volumeservices "github.com/gophercloud/gophercloud/v2/openstack/blockstorage/v3/services"
	"github.com/gophercloud/gophercloud/v2/openstack/blockstorage/v3/volumetypes"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
)

// Images and volumes are stored in Ceph if the site runs Ceph and the release has the clients (component
// openstack-rbd). This package needs only Ceph's address and keys, which the ceph component issues to controllers.
// Without Ceph, images are files on the controller and cinder has no backend: each new volume fails with a message
// that explains this (openstack volume message list).
//
// A hypervisor also gets cinder's key from the ceph component. libvirt stores it as the secret whose UUID is the
// cluster ID.
const (
	cephPart    = "openstack-rbd" // component of the release
	cephFile    = "ceph.json"     // this host's Ceph credentials
	cephConf    = runDir + "/ceph.conf"
	cephBackend = "ceph"       // name of glance's store, cinder's backend and its volume type
	volumeHost  = "site"       // backend_host, so that volumes belong to no controller
	probeObject = "roost-open" // object that is written to test a pool
	stubSudoDir = "/usr/lib/roost/cinder"
	imagePolicy = runDir + "/glance-policy.yaml"
)

// cephAccess is the site's Ceph.
type cephAccess struct {
	Address string            `json:"address"` // monitor addresses
	FSID    string            `json:"fsid"`
	Keys    map[string]string `json:"keys"` // by user

	onlyStore bool // glance has no images in files
}

// poolUsers returns the services that have a Ceph pool and user with their name.
func poolUsers() []string { return []string{"cinder", "glance"} }

func cephKeyring(user string) string { return runDir + "/" + user + ".keyring" }

// poolUnit returns the unit in which a service uses its pool.
func poolUnit(user string) string {
	if user == "cinder" {
		return unitVolume
	}
	return unitOf(user)
}

// hasCeph reports whether images and volumes are stored in Ceph.
func (h *Host) hasCeph(c *spec.Config) bool {
	return c.Ceph != nil && (h.hasPart(cephPart) && h.currentPlacement().Cloud == nil ||
		h.currentPlacement().Cloud.HasCeph())
}

// complete returns an error if a field or the key of a user is missing.
func (s *cephAccess) complete(users []string) error {
	if s.Address == "" || s.FSID == "" {
		return errors.New("the site has not issued access to Ceph yet")
	}
	for _, user := range users {
		if s.Keys[user] == "" {
			return fmt.Errorf("the site has not issued the Ceph key of %s yet", user)
		}
	}
	return nil
}

// cephUsers returns the users whose keys this part needs.
func (b *reconciler) cephUsers() []string {
	if b.isHypervisor() {
		return []string{"cinder"}
	}
	return poolUsers()
}

func (b *reconciler) isHypervisor() bool { return b.user == "nova" }

// cephFlags returns the flags with which Ceph's programs use the pool of a user.
func (b *reconciler) cephFlags(user string) []string {
	conf, keyring := cephConf, cephKeyring(user)
	if b.isHypervisor() {
		conf, keyring = hypervisorConf, hypervisorKeyring
	}
	id := component.CephUser(user, component.CephGeneration(b.currentPlacement().Secrets)) // some callers have no plan
	return []string{"--conf", b.at(conf), "--id", id, "--keyring", b.at(keyring), "--pool", user}
}

// loadCephAccess loads this host's stored Ceph credentials into the plan.
func (b *reconciler) loadCephAccess(context.Context) error {
	stored := cephAccess{}
	if err := json.Unmarshal(b.read(cephFile), &stored); err != nil {
		return errors.New("the site has not issued access to Ceph yet")
	}
	if b.Monitors != nil {
		stored.Address = cmp.Or(b.Monitors(), stored.Address)
	}
	dir := imagesDir
	if b.volume {
		dir = onVolume(dir)
	}
	files, err := os.ReadDir(b.at(dir))
	stored.onlyStore = err == nil && len(files) == 0
	*b.ceph = stored
	return stored.complete(b.cephUsers())
}

// fetchCephAccess requests the Ceph credentials for OpenStack from the site.
func (b *reconciler) fetchCephAccess(ctx context.Context) error {
	material, err := b.Ceph(ctx, api.CredentialRequest{Schema: 1})
	if err != nil {
		return err
	}
	s := cephAccess{Address: material.Address, FSID: string(material.Secrets["fsid"]), Keys: map[string]string{}}
	for _, user := range b.cephUsers() {
		s.Keys[user] = string(material.Secrets["client."+user])
	}
	if err := s.complete(b.cephUsers()); err != nil {
		return err
	}
	text, err := json.Marshal(s)
	if err != nil {
		return fmt.Errorf("cannot store access to Ceph: %w", err)
	}
	return b.Keys.Write(cephFile, text)
}

// cephFiles returns the Ceph client configuration of the services.
func (p controlPlane) cephFiles() []component.File {
	if p.ceph == nil {
		return nil
	}
	text := fmt.Sprintf("[global]\nfsid = %s\nmon_host = %s\n", p.ceph.FSID, p.ceph.Address)
	var list []component.File
	for _, user := range poolUsers() {
		id := p.cephUser(user)
		text += fmt.Sprintf("[client.%s]\nkeyring = /run/credentials/%s/%s.keyring\n", id, poolUnit(user), user)
		list = append(list, secret(user+".keyring", fmt.Sprintf("[client.%s]\n\tkey = %s\n", id, p.ceph.Keys[user])))
	}
	return append(
		list,
		component.File{Path: cephConf, Mode: 0o644, Text: text},
		component.File{Path: orphanScriptPath, Mode: 0o644, Text: p.withCephUser(orphanScript)},
		// With a location, a user could read or delete the image of another project (OSSN-0065).
		component.File{Path: imagePolicy, Mode: 0o644, Text: "set_image_location: service_roles:service\n"},
	)
}

// useCeph adds the Ceph keyring to a unit. The configuration is no input: services read it for each connection, so a
// change of the monitors needs no restart.
func (p controlPlane) useCeph(u service, user string) service {
	if p.ceph != nil {
		u.keys = append(slices.Clone(u.keys), cephKeyring(user))
	}
	return u
}

// imageStores returns glance's stores. Images in the file store stay there when Ceph is added; new ones go to Ceph.
// Glance cannot make a store read-only, and this one may share a small volume with the databases, so it is removed once
// it is empty.
func (p controlPlane) imageStores() []section {
	backends, first := "local:file", "local"
	list := []section{{"local", []string{"filesystem_store_datadir", imagesDir,
		"filesystem_thin_provisioning", "true"}}}
	if p.ceph != nil {
		backends, first = backends+","+cephBackend+":rbd", cephBackend
		if p.ceph.onlyStore {
			backends, list = cephBackend+":rbd", nil
		}
		list = append(list, section{cephBackend, []string{"rbd_store_pool", "glance",
			"rbd_store_user", p.cephUser("glance"),
			"rbd_store_ceph_conf", "/" + cephConf,
			"rbd_thin_provisioning", "true"}},
			// Cinder clones an image from its location. Nova sets that of a snapshot, or suspends the VM for a copy.
			section{"DEFAULT", []string{"show_image_direct_url", "true", "show_multiple_locations", "true"}},
			section{"oslo_policy", []string{"policy_file", "/" + imagePolicy}})
	}
	return append(list, section{"DEFAULT", []string{"enabled_backends", backends, "bind_host", "127.0.0.1"}},
		section{"glance_store", []string{"default_backend", first}})
}

// volumeBackend returns cinder's backend configuration.
func (p controlPlane) volumeBackend() []section {
	if p.ceph == nil { // make the scheduler fail at once instead of waiting for a backend
		return []section{{"DEFAULT", []string{"scheduler_driver_init_wait_time", "1"}}}
	}
	return []section{
		{"DEFAULT", []string{"enabled_backends", cephBackend, "default_volume_type", cephBackend}},
		{cephBackend, []string{"volume_driver", "cinder.volume.drivers.rbd.RBDDriver", "volume_backend_name",
			cephBackend, "backend_host", volumeHost,
			"rbd_pool", "cinder", "rbd_user", p.cephUser("cinder"), "rbd_ceph_conf", "/" + cephConf, "rbd_secret_uuid",
			p.ceph.FSID, "report_discard_supported", "true"}},
		// the privsep helper has no capabilities (see volumeUnit)
		{"cinder_sys_admin", []string{"capabilities", ""}},
	}
}

// volumeUnit returns the cinder-volume service. Cinder runs image operations through sudo, but owns those files. It
// therefore gets a stub sudo that only executes its arguments, and cannot become root.
func (p controlPlane) volumeUnit() service {
	u := p.useCeph(worker(unitVolume, "cinder", "/usr/bin/cinder-volume"), "cinder")
	u.lines = append(u.lines, "Environment=PATH="+stubSudoDir+":/usr/sbin:/usr/bin",
		// To upload a volume as an image, os-brick reads the key from this fixed path.
		"TemporaryFileSystem=/etc/ceph:ro",
		"BindReadOnlyPaths=%d/cinder.keyring:/etc/ceph/ceph.client."+p.cephUser("cinder")+".keyring")
	return u
}

// volumeLane returns the steps that start cinder-volume, or remove it.
func (b *controlReconciler) volumeLane() []component.Step {
	if b.ceph != nil {
		return []component.Step{b.pool("cinder"), b.start(unitVolume)}
	}
	return []component.Step{b.stop(unitVolume, fullControlPlane().cephFiles()...)}
}

// pool returns the step that waits until a service can write to its pool with its own key.
func (b *reconciler) pool(user string) component.Step {
	return b.throttled(component.Step{Name: "pool " + user, Limit: 10 * time.Minute,
		Check: func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
			defer cancel()
			_, err := b.Machine.Run(ctx, nil, "rados", append(b.cephFlags(user), "touch", probeObject)...)
			if err != nil {
				return fmt.Errorf("cannot write to Ceph pool %s: %w", user, err)
			}
			return nil
		}})
}

// storageSteps returns the steps that verify through their APIs that the services use Ceph.
func (b *controlReconciler) storageSteps() []component.Step {
	if b.ceph == nil {
		return nil
	}
	return []component.Step{
		b.throttled(component.Step{Name: "images in Ceph", Check: b.storesImages, Limit: time.Minute,
			// Glance disables a store that was unreachable when it started.
			Apply: func(ctx context.Context) error { return b.Machine.StartUnit(ctx, unitOf("glance")) }}),
		b.throttled(component.Step{Name: "volumes", Check: b.hasVolumes, Apply: b.ensureVolumeType,
			Limit: 3 * time.Minute}),
	}
}

// storesImages returns nil if Ceph is glance's default store.
func (b *controlReconciler) storesImages(ctx context.Context) error {
	c, err := b.configurator(ctx, false)
	if err != nil {
		return err
	}
	var response struct {
		Stores []struct {
			ID      string `json:"id"`
			Default any    `json:"default"`
		} `json:"stores"`
	}
	client := c.Service("image")
	_, err = client.Get(ctx, client.ServiceURL("info", "stores", "detail"), &response,
		&gophercloud.RequestOpts{OkCodes: []int{http.StatusOK}})
	if err != nil {
		return fmt.Errorf("cannot list stores of glance: %w", err)
	}
	for _, s := range response.Stores {
		if s.ID == cephBackend && s.Default != nil {
			return nil
		}
	}
	return fmt.Errorf("glance does not use Ceph yet; its stores are %v", response.Stores)
}

func (b *controlReconciler) hasVolumes(ctx context.Context) error {
	c, err := b.configurator(ctx, false)
	if err != nil {
		return err
	}
	if err := c.volumeType(ctx); err != nil {
		return err
	}
	started, err := b.Machine.UnitStarted(ctx, unitVolume)
	if err != nil {
		return err
	}
	return c.volumesUp(ctx, started)
}

func (b *controlReconciler) ensureVolumeType(ctx context.Context) error {
	c, err := b.configurator(ctx, true)
	if err != nil {
		return err
	}
	return c.volumeType(ctx)
}

// volumesUp returns nil if cinder's backend is up and has reported since the given time.
func (c *configurator) volumesUp(ctx context.Context, since time.Time) error {
	page, err := volumeservices.List(c.Service("volumev3"), volumeservices.ListOpts{Binary: "cinder-volume"}).AllPages(
		ctx)
	if err != nil {
		return fmt.Errorf("cannot list services of cinder: %w", err)
	}
	list, err := volumeservices.ExtractServices(page)
	if err != nil {
		return fmt.Errorf("cannot list services of cinder: %w", err)
	}
	if !slices.ContainsFunc(list, func(s volumeservices.Service) bool {
		return s.Host == volumeHost+"@"+cephBackend && s.State == "up" && !s.UpdatedAt.Before(since)
	}) {
		return errors.New("the Ceph backend has not reported to cinder yet")
	}
	return nil
}

// volumeType ensures the default volume type.
func (c *configurator) volumeType(ctx context.Context) error {
	client := c.Service("volumev3")
	page, err := volumetypes.List(client, nil).AllPages(ctx)
	if err != nil {
		return fmt.Errorf("cannot list volume types: %w", err)
	}
	list, err := volumetypes.ExtractVolumeTypes(page)
	if err != nil {
		return fmt.Errorf("cannot list volume types: %w", err)
	}
	if slices.ContainsFunc(list, func(t volumetypes.VolumeType) bool { return t.Name == cephBackend }) {
		return nil
	}
	return c.ensure("volume type "+cephBackend, func() error {
		return volumetypes.Create(ctx, client, volumetypes.CreateOpts{Name: cephBackend,
			Description: "on the site's Ceph",
			ExtraSpecs:  map[string]string{"volume_backend_name": cephBackend}}).Err
	})
}

package controlplane

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/gophercloud/gophercloud/v2"
	volumeservices "github.com/gophercloud/gophercloud/v2/openstack/blockstorage/v3/services"
	"github.com/gophercloud/gophercloud/v2/openstack/blockstorage/v3/volumetypes"

	"roost/appliance/component"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/oslo"
)

// Images and volumes are stored in Ceph if the site runs Ceph and the release has the clients (component
// openstack-rbd). This package needs only Ceph's address and keys, which the ceph component issues to controllers.
// Without Ceph, images are files on the controller and cinder has no backend: each new volume fails with a message
// that explains this (openstack volume message list).
//
// A hypervisor also gets cinder's key from the ceph component. libvirt stores it as the secret whose UUID is the
// cluster ID.
const (
	cephBackend = "ceph" // name of glance's store, cinder's backend and its volume type
	volumeHost  = "site" // backend_host, so that volumes belong to no controller
	stubSudoDir = "/usr/lib/roost/cinder"
	imagePolicy = deployment.RunDir + "/glance-policy.yaml"
)

// poolUnit returns the unit in which a service uses its pool.
func poolUnit(user string) string {
	if user == "cinder" {
		return unitVolume
	}
	return deployment.UnitOf(user)
}

// cephFiles returns the Ceph client configuration of the services.
func (l layout) cephFiles() []component.File {
	if l.Ceph == nil {
		return nil
	}
	text := fmt.Sprintf("[global]\nfsid = %s\nmon_host = %s\n", l.Ceph.FSID, l.Ceph.Address)
	var list []component.File
	for _, user := range deployment.PoolUsers() {
		id := l.CephUser(user)
		text += fmt.Sprintf("[client.%s]\nkeyring = /run/credentials/%s/%s.keyring\n", id, poolUnit(user), user)
		list = append(list, deployment.SecretFile(user+".keyring",
			fmt.Sprintf("[client.%s]\n\tkey = %s\n", id, l.Ceph.Keys[user])))
	}
	return append(
		list,
		component.File{Path: deployment.CephConf, Mode: 0o644, Text: text},
		component.File{Path: orphanScriptPath, Mode: 0o644, Text: l.WithCephUser(orphanScript)},
		// With a location, a user could read or delete the image of another project (OSSN-0065).
		component.File{Path: imagePolicy, Mode: 0o644, Text: "set_image_location: service_roles:service\n"},
	)
}

// useCeph adds the Ceph keyring to a unit. The configuration is no input: services read it for each connection, so a
// change of the monitors needs no restart.
func (l layout) useCeph(u deployment.Service, user string) deployment.Service {
	if l.Ceph != nil {
		u.Keys = append(slices.Clone(u.Keys), deployment.CephKeyring(user))
	}
	return u
}

// imageStores returns glance's stores. Images in the file store stay there when Ceph is added; new ones go to Ceph.
// Glance cannot make a store read-only, and this one may share a small volume with the databases, so it is removed once
// it is empty.
func (l layout) imageStores() []oslo.Section {
	backends := "local:file"
	first := "local"
	list := []oslo.Section{oslo.NewSection("local", "filesystem_store_datadir", deployment.ImagesDir,
		"filesystem_thin_provisioning", "true")}
	if l.Ceph != nil {
		backends += "," + cephBackend + ":rbd"
		first = cephBackend
		if l.Ceph.OnlyStore {
			backends = cephBackend + ":rbd"
			list = nil
		}
		list = append(list, oslo.NewSection(cephBackend, "rbd_store_pool", "glance",
			"rbd_store_user", l.CephUser("glance"),
			"rbd_store_ceph_conf", "/"+deployment.CephConf,
			"rbd_thin_provisioning", "true"),
			// Cinder clones an image from its location. Nova sets that of a snapshot, or suspends the VM for a copy.
			oslo.NewSection("DEFAULT", "show_image_direct_url", "true", "show_multiple_locations", "true"),
			oslo.NewSection("oslo_policy", "policy_file", "/"+imagePolicy))
	}
	return append(list, oslo.NewSection("DEFAULT", "enabled_backends", backends, "bind_host", "127.0.0.1"),
		oslo.NewSection("glance_store", "default_backend", first))
}

// volumeBackend returns cinder's backend configuration.
func (l layout) volumeBackend() []oslo.Section {
	if l.Ceph == nil { // make the scheduler fail at once instead of waiting for a backend
		return []oslo.Section{oslo.NewSection("DEFAULT", "scheduler_driver_init_wait_time", "1")}
	}
	return []oslo.Section{
		oslo.NewSection("DEFAULT", "enabled_backends", cephBackend, "default_volume_type", cephBackend),
		oslo.NewSection(cephBackend, "volume_driver", "cinder.volume.drivers.rbd.RBDDriver",
			"volume_backend_name",
			cephBackend, "backend_host", volumeHost,
			"rbd_pool", "cinder", "rbd_user", l.CephUser("cinder"), "rbd_ceph_conf", "/"+deployment.CephConf,
			"rbd_secret_uuid",
			l.Ceph.FSID, "report_discard_supported", "true"),
		// the privsep helper has no capabilities (see volumeUnit)
		oslo.NewSection("cinder_sys_admin", "capabilities", ""),
	}
}

// volumeUnit returns the cinder-volume service. Cinder runs image operations through sudo, but owns those files. It
// therefore gets a stub sudo that only executes its arguments, and cannot become root.
func (l layout) volumeUnit() deployment.Service {
	u := l.useCeph(worker(unitVolume, "cinder", "/usr/bin/cinder-volume"), "cinder")
	u.Lines = append(u.Lines, "Environment=PATH="+stubSudoDir+":/usr/sbin:/usr/bin",
		// To upload a volume as an image, os-brick reads the key from this fixed path.
		"TemporaryFileSystem=/etc/ceph:ro",
		"BindReadOnlyPaths=%d/cinder.keyring:/etc/ceph/ceph.client."+l.CephUser("cinder")+".keyring")
	return u
}

// volumeLane returns the steps that start cinder-volume, or remove it.
func (r *reconciler) volumeLane() []component.Step {
	if r.Ceph != nil {
		return []component.Step{r.PoolStep("cinder"), r.Start(unitVolume)}
	}
	return []component.Step{r.Stop(unitVolume, fullLayout().cephFiles()...)}
}

// storageSteps returns the steps that verify through their APIs that the services use Ceph.
func (r *reconciler) storageSteps() []component.Step {
	if r.Ceph == nil {
		return nil
	}
	return []component.Step{
		r.Throttled(component.Step{Name: "images in Ceph", Check: r.storesImages, Limit: time.Minute,
			// Glance disables a store that was unreachable when it started.
			Apply: func(ctx context.Context) error { return r.Machine.StartUnit(ctx, deployment.UnitOf("glance")) }}),
		r.Throttled(component.Step{Name: "volumes", Check: r.hasVolumes, Apply: r.ensureVolumeType,
			Limit: 3 * time.Minute}),
	}
}

// storesImages returns nil if Ceph is glance's default store.
func (r *reconciler) storesImages(ctx context.Context) error {
	c, err := r.configurator(ctx, false)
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

func (r *reconciler) hasVolumes(ctx context.Context) error {
	c, err := r.configurator(ctx, false)
	if err != nil {
		return err
	}
	if err := c.volumeType(ctx); err != nil {
		return err
	}
	started, err := r.Machine.UnitStarted(ctx, unitVolume)
	if err != nil {
		return err
	}
	// A standby's process is older than the last report of its predecessor.
	takeover, err := r.Machine.UnitStarted(ctx, deployment.UnitDatabase)
	if err != nil {
		return err
	}
	if r.Volume && takeover.After(started) {
		started = takeover
	}
	return c.volumesUp(ctx, started)
}

func (r *reconciler) ensureVolumeType(ctx context.Context) error {
	c, err := r.configurator(ctx, true)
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

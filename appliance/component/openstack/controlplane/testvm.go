package controlplane

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/flavors"
	"github.com/gophercloud/gophercloud/v2/openstack/image/v2/imagedata"
	"github.com/gophercloud/gophercloud/v2/openstack/image/v2/images"

	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/spec"
	"roost/images/sleep"
)

const testGreeting = "The test VM of Roost runs."

// testDisk returns a disk whose boot sector prints testGreeting on the first serial port, and halts.
func testDisk() []byte {
	const text = 0x40 // offset of the greeting; the BIOS loads the sector at 0x7c00
	disk := make([]byte, 1<<20)
	copy(disk, []byte{
		0xfa, 0xfc, // cli; cld
		0x31, 0xc0, 0x8e, 0xd8, // xor ax, ax; mov ds, ax
		0xbe, text, 0x7c, // mov si, greeting
		0xb9, byte(len(testGreeting) + 1), 0, // mov cx, length
		0xba, 0xfd, 0x03, // next: mov dx, line status register
		0xec, 0xa8, 0x20, 0x74, 0xfb, // busy: in al, dx; test al, transmitter empty; jz busy
		0xb2, 0xf8, 0x6e, // mov dl, data register; outsb
		0xe2, 0xf3, // loop next
		0xf4, 0xeb, 0xfd, // halt: hlt; jmp halt
	})
	copy(disk[text:], testGreeting+"\n")
	// The format inspector of glance and nova refuses a boot sector without a partition.
	copy(disk[446:], []byte{0x80, 0, 2, 0, 0x83, 0xfe, 0xff, 0xff, 1})
	binary.LittleEndian.PutUint32(disk[458:], uint32(len(disk)/512-1))
	copy(disk[510:], []byte{0x55, 0xaa})
	return disk
}

// TestWorkload boots a VM on a hypervisor for roost site verify. This host must run the control plane. It waits up to
// timeout for the guest's output, and then removes the VM with its image and flavor. All three are private to the
// project service, so they use no quota of the users.
func (a *Agent) TestWorkload(ctx context.Context, c *spec.Config, host string, timeout time.Duration) error {
	if !a.Wanted(c) {
		return errors.New("the control plane of OpenStack does not run on this host")
	}
	r, err := a.newReconciler(c)
	if err := errors.Join(err, r.ReadSecrets([]string{openstack.UserSecret("nova")})); err != nil {
		return err
	}
	service, err := r.OpenSession(ctx, "nova", "service")
	if err != nil {
		return err
	}
	defer service.Close()
	return testVM{&nova.Client{Session: service}, "roost-verify-" + host, host}.run(ctx, timeout)
}

// testVM is the test of one hypervisor.
type testVM struct {
	*nova.Client
	name string // name of the VM and its image, and the ID of its flavor
	host string
}

func (t testVM) run(ctx context.Context, timeout time.Duration) error {
	if err := t.remove(ctx); err != nil { // what an interrupted test has left
		return err
	}
	limited, cancel := context.WithTimeout(ctx, timeout+30*time.Second) // a hung request must leave time to remove
	defer cancel()
	id, err := t.create(limited)
	if err == nil {
		err = t.await(limited, id, timeout)
	}
	return errors.Join(err, t.remove(ctx))
}

func (t testVM) create(ctx context.Context) (id string, err error) {
	if s, err := t.ComputeService(ctx, t.host); err == nil && s != nil && s.Status != "enabled" {
		return "", fmt.Errorf("its compute service is disabled: %s", cmp.Or(s.Reason, "no reason was given"))
	}
	image, err := images.Create(ctx, t.Service("image"), images.CreateOpts{
		Name: t.name, DiskFormat: "raw", ContainerFormat: "bare", Visibility: new(images.ImageVisibilityPrivate),
		Tags: []string{t.name},
	}).Extract()
	if err == nil {
		err = imagedata.Upload(ctx, t.Service("image"), image.ID, bytes.NewReader(testDisk())).ExtractErr()
	}
	if err != nil {
		return "", fmt.Errorf("cannot upload an image: %w", err)
	}
	if err := flavors.Create(ctx, t.Service("compute"), flavors.CreateOpts{
		ID: t.name, Name: t.name, VCPUs: 1, RAM: 64, Disk: new(1), IsPublic: new(false),
	}).Err; err != nil {
		return "", fmt.Errorf("cannot create a flavor: %w", err)
	}
	var created struct{ Server struct{ ID string } }
	if err := t.Do(ctx, http.MethodPost, "servers", nova.Object{"server": nova.Object{
		"name": t.name, "imageRef": image.ID, "flavorRef": t.name, "networks": "none", "host": t.host,
		"tags": []string{"roost-verify"},
	}}, &created); err != nil {
		return "", fmt.Errorf("cannot create a VM: %w", err)
	}
	return created.Server.ID, nil
}

func (t testVM) await(ctx context.Context, id string, timeout time.Duration) error {
	for deadline := time.Now().Add(timeout); ; {
		var response struct {
			Server struct {
				Status string
				Fault  struct{ Message string }
			}
			Output string
		}
		err := t.Do(ctx, http.MethodGet, "servers/"+id, nil, &response)
		switch s := response.Server; {
		case err != nil:
		case s.Status == "ERROR":
			return fmt.Errorf("the VM cannot start: %s", s.Fault.Message)
		case s.Status != "ACTIVE":
			err = fmt.Errorf("the VM has the status %s", s.Status)
		default:
			err = t.Do(ctx, http.MethodPost, "servers/"+id+"/action", nova.Object{"os-getConsoleOutput": nova.Object{}},
				&response)
			if err == nil && !strings.Contains(response.Output, testGreeting) {
				err = errors.New("the VM is active, but its guest prints nothing")
			}
		}
		if err == nil || time.Now().After(deadline) || !sleep.For(ctx, time.Second) {
			return err
		}
	}
}

// remove deletes the VM, its flavor and its image. In Ceph, an image can be deleted only after the VM's disk.
func (t testVM) remove(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := t.removeServers(ctx); err != nil {
		return fmt.Errorf("cannot remove the VM %s from the project service: %w", t.name, err)
	}
	err := flavors.Delete(ctx, t.Service("compute"), t.name).ExtractErr()
	if err != nil && !gophercloud.ResponseCodeIs(err, http.StatusNotFound) {
		return fmt.Errorf("cannot remove the flavor %s: %w", t.name, err)
	}
	var page struct{ Images []images.Image }
	client := t.Service("image")
	_, err = client.Get(ctx, client.ServiceURL("images")+"?visibility=private&name="+t.name+"&tag="+t.name, &page, nil)
	for _, image := range ownImages(t.Session, page.Images) {
		err = errors.Join(err, images.Delete(ctx, client, image.ID).ExtractErr())
	}
	if err != nil {
		return fmt.Errorf("cannot remove the image %s: %w", t.name, err)
	}
	return nil
}

func (t testVM) removeServers(ctx context.Context) error {
	for {
		var page struct{ Servers []nova.Server }
		if err := t.Do(ctx, http.MethodGet, "servers/detail?tags=roost-verify", nil, &page); err != nil {
			return err
		}
		remain := false
		for _, s := range page.Servers {
			if s.Name != t.name {
				continue
			}
			remain = true
			if s.Task == "deleting" {
				continue
			}
			if err := t.Do(ctx, http.MethodDelete, "servers/"+s.ID, nil, nil); err != nil {
				return err
			}
		}
		if !remain || !sleep.For(ctx, time.Second) {
			return ctx.Err()
		}
	}
}

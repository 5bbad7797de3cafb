package images_test

import (
	"fmt"
	"reflect"
	"testing"

	"roost/images"
	"roost/images/imagestest"
)

func TestDeclare(t *testing.T) {
	r := imagestest.Release("cloud", "1")
	r.Declaration = images.Declare([]images.Component{
		{Name: "kubernetes", Version: "1.37.1"}, {Name: "ceph", Version: "18.2.7+ds-1"},
		{Name: "openstack-controller", Version: "2:31.0.0-6"}, {Name: "openstack-compute", Version: "2:31.0.0-6"},
		{Name: "kubernetes-ingress", Version: "3.0.11-1"}, {Name: "till"},
	})
	const want = "&{5 [{ceph 18 [16 17]} {kubernetes 1.37 [1.36 1.38]} {openstack 2025.1 [2024.1 2024.2]}] " +
		"[accounts address-pool ceph-disks hypervisors local-volumes medium netplan network placement store-share " +
		"vm-images secret-rotation ceph-upgrade] [] }"
	if got := fmt.Sprint(r.Declaration); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	text, err := r.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if read, err := images.DecodeRelease(text); err != nil || !reflect.DeepEqual(read.Declaration, r.Declaration) {
		t.Errorf("read %s: %v", text, err)
	}
	r.Declaration.Series[1].Component = "ceph"
	if r.Validate() == nil {
		t.Error("a component with two series is valid")
	}
	d := images.Declare([]images.Component{{Name: "openstack-compute", Version: "2:34.0.0-1"}})
	if got := fmt.Sprint(d.Series); got != "[{openstack 2026.2 [2026.1]}]" {
		t.Errorf("the second series of a year: %s", got)
	}
}

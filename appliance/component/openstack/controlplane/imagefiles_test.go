package controlplane

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/linux/sparse"
)

func TestImageFiles(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to change owners")
	}
	const id = "0b9c6f1e-52a7-4d38-9e41-7f2a8c5d3b60"
	h := &deployment.Part{Root: t.TempDir(), Machine: &openstacktest.QEMUMachine{}}
	images := ImageFiles{h}
	stream := &bytes.Buffer{}
	openstacktest.Shell(t, h.Root, "mkdir -p ."+deployment.ImagesDir+"; seq 999999 | tee saved >."+deployment.ImagesDir+
		"/"+id)
	err := images.Read(t.Context(), id, &sparse.Writer{To: stream})
	openstacktest.Shell(t, h.Root, "rm -r ."+deployment.ImagesDir)
	if err := errors.Join(err, images.Write(t.Context(), id, 0, stream)); err != nil {
		t.Fatal(err)
	}
	openstacktest.Shell(t, h.Root, "cmp saved ."+deployment.ImagesDir+"/"+id)
	if images.Write(t.Context(), "../x", 0,
		nil) == nil {
		t.Error("a path is accepted as an ID")
	}
}

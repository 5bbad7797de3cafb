package volume

import (
	"context"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"

	"roost/appliance/component/volume/local"
	"roost/appliance/component/volume/local/localtest"
)

// poolController stands in for the daemon, because csi-sanity gets its volumes from a controller service.
type poolController struct {
	csi.UnimplementedControllerServer
	pool local.Pool
}

func (c poolController) CreateVolume(_ context.Context, r *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	size := r.GetCapacityRange().GetRequiredBytes()
	return &csi.CreateVolumeResponse{Volume: &csi.Volume{VolumeId: r.GetName(), CapacityBytes: size}},
		c.pool.Create(r.GetName(), size)
}

func (c poolController) DeleteVolume(_ context.Context, r *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	return &csi.DeleteVolumeResponse{}, c.pool.Delete(r.GetVolumeId())
}

func (c poolController) ControllerExpandVolume(
	_ context.Context, r *csi.ControllerExpandVolumeRequest,
) (*csi.ControllerExpandVolumeResponse, error) {
	size := r.GetCapacityRange().GetRequiredBytes()
	return &csi.ControllerExpandVolumeResponse{CapacityBytes: size, NodeExpansionRequired: true},
		c.pool.Grow(r.GetVolumeId(), size)
}

func (poolController) ControllerGetCapabilities(
	ctx context.Context, r *csi.ControllerGetCapabilitiesRequest,
) (*csi.ControllerGetCapabilitiesResponse, error) {
	return (&Driver{}).ControllerGetCapabilities(ctx, r)
}

// withController announces the stand-in, so that csi-sanity has it grow a file first, as the daemon does.
type withController struct{ *Local }

func (withController) GetPluginCapabilities(
	ctx context.Context, r *csi.GetPluginCapabilitiesRequest,
) (*csi.GetPluginCapabilitiesResponse, error) {
	out, _ := (&Local{}).GetPluginCapabilities(ctx, r) // it cannot fail
	controller, err := (&Driver{}).GetPluginCapabilities(ctx, r)
	out.Capabilities = append(out.Capabilities, controller.GetCapabilities()...)
	return out, err
}

// checkLocalSanity runs the tests of csi-sanity for the services that the local driver has.
func checkLocalSanity(t *testing.T, program, kind string) {
	l := localDriver(localtest.Mount(t, t.TempDir()))
	dir := t.TempDir()
	ctx, stop := context.WithCancel(t.Context())
	socket := filepath.Join(dir, "csi.sock")
	ended := make(chan error, 1)
	go func() {
		ended <- serveDriver(ctx, local.Driver, socket, "", l.Log, func(server *grpc.Server) {
			csi.RegisterIdentityServer(server, withController{l})
			csi.RegisterNodeServer(server, l)
			csi.RegisterControllerServer(server, poolController{pool: l.Pool})
		})
	}()
	out, err := exec.CommandContext(ctx, program, "-csi.endpoint=unix:"+socket, "-csi.testvolumeaccesstype="+kind,
		"-csi.mountdir="+filepath.Join(dir, "pod"), "-csi.stagingdir="+filepath.Join(dir, "staging"),
		"-csi.testvolumesize=16777216", "-csi.testvolumeexpandsize=33554432", "-ginkgo.no-color",
		"-ginkgo.focus=Identity Service|Node Service").CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	} else {
		t.Logf("%s", out[max(0, len(out)-300):])
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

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

func (poolController) ControllerGetCapabilities(
	context.Context, *csi.ControllerGetCapabilitiesRequest,
) (*csi.ControllerGetCapabilitiesResponse, error) {
	rpc := &csi.ControllerServiceCapability_RPC{Type: csi.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME}
	return &csi.ControllerGetCapabilitiesResponse{
		Capabilities: []*csi.ControllerServiceCapability{{Type: &csi.ControllerServiceCapability_Rpc{Rpc: rpc}}},
	}, nil
}

// checkLocalSanity runs the tests of csi-sanity for the services that the local driver has.
func checkLocalSanity(t *testing.T, program, kind string) {
	l, dir := localDriver(localtest.Mount(t, t.TempDir())), t.TempDir()
	ctx, stop := context.WithCancel(t.Context())
	socket, ended := filepath.Join(dir, "csi.sock"), make(chan error, 1)
	go func() {
		ended <- serveDriver(ctx, local.Driver, socket, "", l.Log, func(server *grpc.Server) {
			csi.RegisterIdentityServer(server, l)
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

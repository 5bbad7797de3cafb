package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"roost/appliance/component/volume/health"
	"roost/appliance/linux/guarded"
)

// Name is the name of the driver in Kubernetes.
const Name = "rbd.roost.local"

// Driver serves the Container Storage Interface on this host. Node, Pool and Cluster are required.
type Driver struct {
	Node    string // name of this host in Kubernetes
	Pool    string // default for storage classes without a pool
	Version string // release version; "0" when empty
	Cluster *Cluster
	Log     *slog.Logger
	Guard   guarded.Registry // receives the pods that have a volume
	Health  health.Files     // receives the faults of volumes
	// LockTimeout is how long a call waits for a volume that another host has; one minute when zero.
	LockTimeout time.Duration

	csi.UnimplementedIdentityServer
	csi.UnimplementedControllerServer
	csi.UnimplementedNodeServer

	locks volumeLocks
}

// Serve serves on a socket until ctx is canceled. If registry is set, Serve registers the driver with the kubelet in
// that directory.
func (d *Driver) Serve(ctx context.Context, socket, registry string) error {
	if d.Log == nil {
		d.Log = slog.New(slog.DiscardHandler)
	}
	return serveDriver(ctx, Name, socket, registry, d.Log, func(server *grpc.Server) {
		csi.RegisterIdentityServer(server, d)
		csi.RegisterControllerServer(server, d)
		csi.RegisterNodeServer(server, d)
	})
}

// serveDriver serves the CSI services that register adds to a server.
func serveDriver(
	ctx context.Context, name, socket, registry string, log *slog.Logger, register func(*grpc.Server),
) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	group, ctx := errgroup.WithContext(ctx)
	server := grpc.NewServer(grpc.UnaryInterceptor(logFailures(log)))
	register(server)
	err := serve(ctx, group, server, socket)
	if err == nil && registry != "" {
		// The driver must serve by now: the kubelet calls it as soon as this socket appears.
		err = serve(ctx, group, newRegistration(name, socket, log), filepath.Join(registry, name+"-reg.sock"))
	}
	if err != nil {
		stop()
		return errors.Join(err, group.Wait())
	}
	log.Info("serving volumes", "driver", name, "socket", socket)
	return group.Wait()
}

// shutdownTimeout is how long calls in progress may take when the driver stops.
const shutdownTimeout = 10 * time.Second

// serve listens on a socket, replacing one that a crash left behind, and serves in the group.
func serve(ctx context.Context, group *errgroup.Group, server *grpc.Server, socket string) error {
	err := os.MkdirAll(filepath.Dir(socket), 0o750)
	if err == nil {
		if err = os.Remove(socket); errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
	}
	var listener net.Listener
	if err == nil {
		listener, err = net.Listen("unix", socket)
	}
	if err != nil {
		return fmt.Errorf("cannot serve volumes: %w", err)
	}
	group.Go(func() error { return server.Serve(listener) })
	group.Go(func() error {
		<-ctx.Done()
		force := time.AfterFunc(shutdownTimeout, server.Stop)
		defer force.Stop()
		server.GracefulStop()
		return nil
	})
	return nil
}

// logFailures logs failed calls, except for client errors.
func logFailures(log *slog.Logger) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, request any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		response, err := next(ctx, request)
		if code := status.Code(err); code == codes.Internal || code == codes.FailedPrecondition ||
			code == codes.DeadlineExceeded {
			log.Warn("call failed", "call", filepath.Base(info.FullMethod), "error", err)
		}
		return response, err
	}
}

// GetPluginInfo returns name and version of the driver.
func (d *Driver) GetPluginInfo(context.Context, *csi.GetPluginInfoRequest) (*csi.GetPluginInfoResponse, error) {
	version := d.Version
	if version == "" {
		version = "0"
	}
	return &csi.GetPluginInfoResponse{Name: Name, VendorVersion: version}, nil
}

// GetPluginCapabilities lists the services of the driver.
func (d *Driver) GetPluginCapabilities(
	context.Context, *csi.GetPluginCapabilitiesRequest,
) (*csi.GetPluginCapabilitiesResponse, error) {
	return &csi.GetPluginCapabilitiesResponse{Capabilities: []*csi.PluginCapability{
		{
			Type: &csi.PluginCapability_Service_{
				Service: &csi.PluginCapability_Service{Type: csi.PluginCapability_Service_CONTROLLER_SERVICE},
			},
		},
		{
			Type: &csi.PluginCapability_VolumeExpansion_{
				VolumeExpansion: &csi.PluginCapability_VolumeExpansion{
					Type: csi.PluginCapability_VolumeExpansion_ONLINE,
				},
			},
		},
	}}, nil
}

// Probe reports that the driver is running. It does not check Ceph, because each call waits for Ceph itself.
func (d *Driver) Probe(context.Context, *csi.ProbeRequest) (*csi.ProbeResponse, error) {
	return &csi.ProbeResponse{Ready: wrapperspb.Bool(true)}, nil
}

// volumeLocks allows one call at a time for each volume.
type volumeLocks struct {
	mu  sync.Mutex // guards ids
	ids map[string]bool
}

// tryLock locks a volume until release is called. A concurrent call for the volume fails and must be retried.
func (h *volumeLocks) tryLock(id string) (release func(), err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ids[id] {
		return nil, status.Errorf(codes.Aborted, "volume %s: another call is in progress", id)
	}
	if h.ids == nil {
		h.ids = map[string]bool{}
	}
	h.ids[id] = true
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.ids, id)
	}, nil
}

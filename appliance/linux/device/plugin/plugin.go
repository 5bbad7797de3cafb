// Package plugin is the kubelet device plugin that offers a host's devices to pods, each as the extended resource
// roost.local/NAME.
//
// Promises: a resource is registered again within a fraction of a second after the kubelet starts, because after a boot
// the kubelet rejects pods whose devices are not registered yet. The ID of a function is the same in every boot.
//
// Rejected: a DaemonSet (it starts after the pods that need it, and needs an image); the module k8s.io/kubelet (for
// five small messages it would move etcd to an untagged protobuf and another Prometheus client); Dynamic Resource
// Allocation (it needs a driver with access to the API, and workloads that use claims).
package plugin

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"roost/appliance/linux/device"
	"roost/images/sleep"
)

// Dir is the kubelet's directory for the sockets of plugins, relative to the root.
const Dir = "var/lib/kubelet/device-plugins"

// Plugin offers functions to the kubelet.
type Plugin struct {
	Dir       string                   // the path of [Dir]
	Functions func() []device.Function // the functions that pods have now
	Changed   <-chan struct{}          // signals new functions, which pods need before the kubelet admits them
	Log       *slog.Logger
}

const (
	kubeletSocket = "kubelet.sock"
	pollInterval  = 200 * time.Millisecond
	idleInterval  = 2 * time.Second // interval without a change, or after an error
	callTimeout   = 10 * time.Second
)

// Run serves each resource for as long as it has functions, until ctx ends.
func (p *Plugin) Run(ctx context.Context) error {
	var group sync.WaitGroup
	defer group.Wait()
	var served sync.Map // by name
	for ctx.Err() == nil {
		for _, f := range p.Functions() {
			if _, runs := served.LoadOrStore(f.Entry.Name, true); !runs {
				group.Go(func() {
					defer served.Delete(f.Entry.Name)
					p.serve(ctx, f.Entry.Name)
				})
			}
		}
		select {
		case <-ctx.Done():
		case <-p.Changed:
		case <-time.After(sleep.AlignToSecond(time.Now(), idleInterval)): // a resource returned while it was leaving
		}
	}
	return nil
}

func (p *Plugin) functionsOf(name string) []device.Function {
	return slices.DeleteFunc(slices.Clone(p.Functions()), func(f device.Function) bool { return f.Entry.Name != name })
}

// serve registers a resource with each kubelet that starts. The kubelet withdraws a resource whose plugin has left.
func (p *Plugin) serve(ctx context.Context, name string) {
	lastErr := ""
	for ctx.Err() == nil && len(p.functionsOf(name)) > 0 {
		wait := pollInterval
		err := p.session(ctx, name)
		if err == nil {
			lastErr = ""
		} else if ctx.Err() == nil && !errors.Is(err, errNoKubelet) {
			wait = idleInterval
			if err.Error() != lastErr {
				p.Log.Warn("cannot offer a device to the kubelet", "device", name, "error", err)
			}
			lastErr = err.Error()
		}
		sleep.For(ctx, wait)
	}
}

var errNoKubelet = errors.New("the kubelet does not run")

// session serves one registration, until the kubelet leaves or the resource has no functions.
func (p *Plugin) session(ctx context.Context, name string) error {
	functions := p.functionsOf(name)
	path := filepath.Join(p.Dir, "roost-"+name+".sock")
	probe, err := net.Dial("unix", filepath.Join(p.Dir, kubeletSocket))
	if err != nil {
		return errNoKubelet
	}
	probe.Close()
	if len(functions) == 0 {
		return nil
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	listener, err := net.Listen("unix", path)
	if err != nil {
		return err
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	server := grpc.NewServer(grpc.WaitForHandlers(true), grpc.UnknownServiceHandler(
		func(_ any, stream grpc.ServerStream) error { return p.handle(stream, name, end) }))
	var serving sync.WaitGroup
	defer serving.Wait()
	defer server.Stop()
	serving.Go(func() { _ = server.Serve(listener) }) // it closes the listener, which removes the socket
	if err := p.register(ctx, filepath.Base(path), functions[0].Entry.Resource()); err != nil {
		return err
	}
	for len(p.functionsOf(name)) > 0 && sleep.For(ctx, pollInterval) {
		if _, err := os.Stat(path); err != nil { // a kubelet removes all sockets when it starts
			break
		}
	}
	return nil
}

func (p *Plugin) register(ctx context.Context, endpoint, resource string) error {
	conn, err := grpc.NewClient("unix://"+filepath.Join(p.Dir, kubeletSocket),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return conn.Invoke(ctx, register, wrap(registerRequest(endpoint, resource)), &emptypb.Empty{})
}

// handle answers a call of the kubelet. It calls end when the kubelet stops watching.
func (p *Plugin) handle(stream grpc.ServerStream, name string, end func()) error {
	request := &emptypb.Empty{}
	if err := stream.RecvMsg(request); err != nil {
		return err
	}
	switch method, _ := grpc.MethodFromServerStream(stream); method {
	case getOptions:
		return stream.SendMsg(&emptypb.Empty{})
	case allocate:
		response, err := allocateResponse(p.functionsOf(name), request.ProtoReflect().GetUnknown())
		if err != nil {
			return status.Error(codes.InvalidArgument, err.Error())
		}
		return stream.SendMsg(wrap(response))
	case listAndWatch:
		defer end()
		var sent []device.Function
		for ctx := stream.Context(); ctx.Err() == nil; sleep.For(ctx, idleInterval) {
			if functions := p.functionsOf(name); !reflect.DeepEqual(functions, sent) {
				if err := stream.SendMsg(wrap(listResponse(functions))); err != nil {
					return err
				}
				sent = functions
			}
		}
		return nil
	}
	return status.Error(codes.Unimplemented, "the plugin does not have this method")
}

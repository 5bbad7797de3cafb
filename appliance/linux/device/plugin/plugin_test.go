package plugin

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/emptypb"

	"roost/appliance/api"
	"roost/appliance/linux/device"
	"roost/appliance/spec"
)

func functions() []device.Function {
	entry := spec.Device{Name: "a-b", Shares: 2}
	return []device.Function{
		{Device: api.Device{Address: "A", NUMA: 1}, Entry: entry, Nodes: []string{"/v", "/1"}},
		{Device: api.Device{Address: "B", NUMA: -1}, Entry: entry, Nodes: []string{"/v", "/2"}},
	}
}

// Messages as k8s.io/kubelet v0.37.1 encodes them.
const (
	registration = "\n\av1beta1\x12\x0eroost-a-b.sock\x1a\x0froost.local/a-b"
	listOfA      = "\n\x12\n\x01A\x12\aHealthy\x1a\x04\n\x02\b\x01\n\x14\n\x03A-1\x12\aHealthy\x1a\x04\n\x02\b\x01"
	listOfB      = "\n\f\n\x01B\x12\aHealthy\n\x0e\n\x03B-1\x12\aHealthy"
	request      = "\n\v\n\x03B-1\n\x01A\n\x01B"
	response     = "\nL\n \n\x19PCIDEVICE_ROOST_LOCAL_A_B\x12\x03A,B" +
		"\x1a\f\n\x02/1\x12\x02/1\x1a\x02rw\x1a\f\n\x02/2\x12\x02/2\x1a\x02rw\x1a\f\n\x02/v\x12\x02/v\x1a\x02rw"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expect(t *testing.T, got *emptypb.Empty, want string) {
	t.Helper()
	if text := string(got.ProtoReflect().GetUnknown()); text != want {
		t.Fatalf("got %q, want %q", text, want)
	}
}

// startKubelet starts as a kubelet does, and returns its connection to the plugin once that has registered.
func startKubelet(t *testing.T, dir string) (conn *grpc.ClientConn, stop func()) {
	sockets, _ := filepath.Glob(dir + "/*")
	for _, socket := range sockets {
		os.Remove(socket)
	}
	listener, err := net.Listen("unix", filepath.Join(dir, kubeletSocket))
	check(t, err)
	registered := make(chan *emptypb.Empty, 10)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		request := &emptypb.Empty{}
		if err := stream.RecvMsg(request); err != nil {
			return err
		}
		registered <- request
		return stream.SendMsg(&emptypb.Empty{})
	}))
	go server.Serve(listener)
	expect(t, <-registered, registration)
	conn, err = grpc.NewClient("unix://"+dir+"/roost-a-b.sock",
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(t, err)
	check(t, conn.Invoke(t.Context(), getOptions, &emptypb.Empty{}, &emptypb.Empty{}))
	return conn, func() {
		server.GracefulStop()
		conn.Close()
	}
}

func watch(t *testing.T, conn *grpc.ClientConn) grpc.ClientStream {
	stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, listAndWatch)
	check(t, err)
	check(t, stream.SendMsg(&emptypb.Empty{}))
	return stream
}

func TestPlugin(t *testing.T) {
	var count atomic.Int32
	count.Store(2)
	p := &Plugin{
		Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler),
		Functions: func() []device.Function { return functions()[:count.Load()] },
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { _ = p.Run(ctx) })

	_, stop := startKubelet(t, p.Dir)
	stop() // before it watches
	conn, stop := startKubelet(t, p.Dir)
	got := &emptypb.Empty{}
	check(t, watch(t, conn).RecvMsg(got))
	expect(t, got, listOfA+listOfB)
	check(t, conn.Invoke(ctx, allocate, wrap(message(request)), got))
	expect(t, got, response)
	stop()

	conn, stop = startKubelet(t, p.Dir)
	defer stop()
	stream := watch(t, conn)
	check(t, stream.RecvMsg(got))
	count.Store(1)
	check(t, stream.RecvMsg(got))
	expect(t, got, listOfA)
	err := conn.Invoke(ctx, allocate, wrap(message(request)), got)
	if err == nil || !strings.Contains(err.Error(), "does not offer") {
		t.Errorf("a function that is gone: %v", err)
	}
	count.Store(0)
	for stream.RecvMsg(got) == nil { // until the plugin leaves
		expect(t, got, "")
	}
}

func FuzzAllocate(f *testing.F) {
	f.Add([]byte(request))
	f.Add([]byte("\n\x00\n\xff"))
	f.Fuzz(func(t *testing.T, request []byte) {
		if response, err := allocateResponse(functions(), request); err == nil {
			_, err = response.firstField()
			check(t, err)
		}
		_, _ = allocateResponse(nil, request) // must not panic
	})
}

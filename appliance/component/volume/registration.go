package volume

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
)

// The kubelet discovers plugin sockets in a directory and queries each for its type (pluginregistration.Registration,
// version 1). The protocol has two calls with five fields. They are implemented by hand, because the generated code is
// in k8s.io/kubelet, which has many dependencies.

// registration implements the kubelet's plugin registration service.
type registration struct {
	socket string
	log    *slog.Logger
}

// pluginInfo is the message PluginInfo. It is only encoded.
type pluginInfo struct {
	kind, name, endpoint string
	versions             []string
}

func (p *pluginInfo) marshal() (b []byte) {
	for i, text := range append([]string{p.kind, p.name, p.endpoint}, p.versions...) {
		b = protowire.AppendTag(b, protowire.Number(min(i+1, 4)), protowire.BytesType)
		b = protowire.AppendString(b, text)
	}
	return b
}

// registrationStatus is the message RegistrationStatus. It is only decoded.
type registrationStatus struct {
	ok     bool
	reason string
}

func (r *registrationStatus) unmarshal(b []byte) error {
	for len(b) > 0 {
		number, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return protowire.ParseError(n)
		}
		b = b[n:]
		switch {
		case number == 1 && kind == protowire.VarintType:
			v, n := protowire.ConsumeVarint(b)
			if n < 0 {
				return protowire.ParseError(n)
			}
			r.ok = protowire.DecodeBool(v)
			b = b[n:]
		case number == 2 && kind == protowire.BytesType:
			v, n := protowire.ConsumeString(b)
			if n < 0 {
				return protowire.ParseError(n)
			}
			r.reason = v
			b = b[n:]
		default:
			n := protowire.ConsumeFieldValue(number, kind, b)
			if n < 0 {
				return protowire.ParseError(n)
			}
			b = b[n:]
		}
	}
	return nil
}

// emptyMessage is a message without fields, or one whose fields are ignored.
type emptyMessage struct{}

// codec encodes and decodes these messages.
type codec struct{}

func (codec) Name() string { return "proto" }

func (codec) Marshal(v any) (mem.BufferSlice, error) {
	switch v := v.(type) {
	case *pluginInfo:
		return mem.BufferSlice{mem.SliceBuffer(v.marshal())}, nil
	case *emptyMessage:
		return mem.BufferSlice{mem.SliceBuffer(nil)}, nil
	}
	return nil, fmt.Errorf("cannot write %T", v)
}

func (codec) Unmarshal(b mem.BufferSlice, v any) error {
	switch v := v.(type) {
	case *registrationStatus:
		return v.unmarshal(b.Materialize())
	case *emptyMessage:
		return nil
	}
	return fmt.Errorf("cannot read %T", v)
}

var _ encoding.CodecV2 = codec{}

// newRegistration returns a server that registers the driver at a socket with the kubelet.
func newRegistration(name, socket string, log *slog.Logger) *grpc.Server {
	server := grpc.NewServer(grpc.ForceServerCodecV2(codec{}))
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: "pluginregistration.Registration",
		HandlerType: (*any)(nil),
		Methods: []grpc.MethodDesc{
			{MethodName: "GetInfo", Handler: func(self any, _ context.Context, read func(any) error,
				_ grpc.UnaryServerInterceptor) (any, error) {
				if err := read(&emptyMessage{}); err != nil {
					return nil, err
				}
				return &pluginInfo{kind: "CSIPlugin", name: name, endpoint: self.(*registration).socket,
					versions: []string{"1.0.0"}}, nil
			}},
			{MethodName: "NotifyRegistrationStatus", Handler: func(self any, _ context.Context, read func(any) error,
				_ grpc.UnaryServerInterceptor) (any, error) {
				status := &registrationStatus{}
				if err := read(status); err != nil {
					return nil, err
				}
				self.(*registration).logStatus(status)
				return &emptyMessage{}, nil
			}},
		},
	}, &registration{socket: socket, log: log})
	return server
}

// logStatus logs the result of a registration. The kubelet retries a failed one.
func (r *registration) logStatus(status *registrationStatus) {
	if status.ok {
		r.log.Info("driver is registered with the kubelet")
		return
	}
	r.log.Warn("the kubelet rejected the driver", "error", errors.New(status.reason))
}

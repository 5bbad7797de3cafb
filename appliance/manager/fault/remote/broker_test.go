package remote_test

import (
	"bufio"
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault/remote"
	"roost/appliance/manager/fault/remote/remotetest"
)

func TestHostCannotRespond(t *testing.T) {
	site := remotetest.New(t, time.Millisecond)
	for host, want := range map[string]string{
		"worker-0": "the host is not polling", "worker-1": "it is offline", "worker-2": "an earlier release",
		"worker-3": "cannot find host",
	} {
		_, err := site.Broker.Open(t.Context(), remote.Call{Host: host, Request: api.RemoteRequest{DiskUsage: true}})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", host, err, want)
		}
	}
}

func TestOnlyTheAddresseeRespondsOnce(t *testing.T) {
	site := remotetest.New(t, time.Minute)
	opened := make(chan error)
	go func() {
		_, err := site.Broker.Open(t.Context(), remote.Call{Host: "worker-0"})
		opened <- err
	}()
	request := site.Broker.Await(t.Context(), "h1", time.Minute)
	for _, try := range []struct {
		host, id string
		accepted bool
	}{{"h3", request.ID, false}, {"h1", "other", false}, {"h1", request.ID, true}, {"h1", request.ID, false}} {
		conn := remote.Conn{Output: strings.NewReader(""), Interrupt: func() {}}
		if err := site.Broker.Receive(t.Context(), try.host, try.id, conn); (err == nil) != try.accepted {
			t.Errorf("%+v: %v", try, err)
		}
	}
	if err := <-opened; err != nil {
		t.Error(err)
	}
}

// TestConcurrentRequests: a host serves four journals, each with its own input, and stops one when its operator leaves.
func TestConcurrentRequests(t *testing.T) {
	site := remotetest.New(t, time.Minute)
	stopped := make(chan struct{}, 6)
	site.Serve(t, func(_ context.Context, _ *api.RemoteRequest, input io.Reader, output io.Writer) {
		io.Copy(output, bufio.NewReader(input))
		stopped <- struct{}{}
	})
	call := remote.Call{Host: "worker-0"}
	first, leave := context.WithCancel(t.Context())
	defer leave()
	for i, ctx := range []context.Context{first, t.Context(), t.Context(), t.Context()} {
		exchange, err := site.Broker.Open(ctx, call)
		if err != nil {
			t.Fatal(err)
		}
		sent := strings.Repeat("x", i) + "\n"
		if err := exchange.Send([]byte(sent)); err != nil {
			t.Fatal(err)
		}
		if line, err := exchange.Next(); err != nil || string(line) != sent {
			t.Errorf("request %d receives %q, %v", i, line, err)
		}
	}
	_, err := site.Broker.Open(t.Context(), call)
	if !api.Conflict.In(err) || !strings.Contains(err.Error(), "already has 4 readers") {
		t.Errorf("the fifth request gets %v", err)
	}
	diagnosis := remote.Call{Host: "worker-0", Request: api.RemoteRequest{DiskUsage: true}}
	if _, err := site.Broker.Open(t.Context(), diagnosis); err != nil {
		t.Errorf("a diagnosis beside four journals gets %v", err)
	}
	leave()
	<-stopped
	if _, err := site.Broker.Open(t.Context(), call); err != nil {
		t.Errorf("after an operator has left: %v", err)
	}
}

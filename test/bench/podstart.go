package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"
)

// podStart creates pods one after the other. It times each from its request until a watch reports it as running, which
// is how Kubernetes' own objective for pod startup is defined.
func (s workloadSite) podStart(ctx context.Context) ([]Row, error) {
	s.say("starting 100 pods")
	socket := s.path("workloads", "api")
	proxy, err := start(ctx, nil, s.script("exec kubectl proxy --unix-socket api")...)
	if err != nil {
		return nil, err
	}
	defer proxy.stop()
	if err := proxy.await(ctx, time.Minute, func() bool { _, err := os.Stat(socket); return err == nil }); err != nil {
		return nil, err
	}
	pods := podClient{&http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}}
	events, err := pods.open(ctx, http.MethodGet, "?watch=true", "")
	if err != nil {
		return nil, err
	}
	defer events.Close()
	watch := json.NewDecoder(events)
	times := make([]float64, 100)
	for i := range times {
		times[i], err = pods.timeStart(ctx, watch, fmt.Sprint("pod-", i))
		if err != nil {
			return nil, err
		}
	}
	slices.Sort(times)
	return []Row{
		{What: "start of a pod with a cached image, p99 of 100", Unit: Seconds, Target: Target{Limit: 2},
			Results: []Result{{Who: ours, Value: times[98]}}},
		{What: "  median", Unit: Seconds, Results: []Result{{Who: ours, Value: times[49]}}},
	}, nil
}

type podClient struct{ http.RoundTripper }

func (c podClient) open(ctx context.Context, method, path, body string) (io.ReadCloser, error) {
	r, err := http.NewRequestWithContext(ctx, method, "http://localhost/api/v1/namespaces/default/pods"+path,
		strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := c.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if response.StatusCode/100 != 2 {
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		return nil, fmt.Errorf("cannot %s pod: %s", method, text)
	}
	return response.Body, nil
}

// timeStart returns the seconds until a new pod runs, and starts its deletion.
func (c podClient) timeStart(ctx context.Context, watch *json.Decoder, name string) (float64, error) {
	began := time.Now()
	created, err := c.open(ctx, http.MethodPost, "", fmt.Sprintf(
		`{"metadata": {"name": %q}, "spec": {"containers": [{"name": "main", "image": "roost.local/pause:1.0"}]}}`, name))
	if err != nil {
		return 0, err
	}
	defer created.Close()
	var event struct {
		Object struct{ Metadata, Status struct{ Name, Phase string } }
	}
	for event.Object.Metadata.Name != name || event.Object.Status.Phase != "Running" {
		if err := watch.Decode(&event); err != nil {
			return 0, err
		}
	}
	took := time.Since(began).Seconds()
	deleted, err := c.open(ctx, http.MethodDelete, "/"+name, "")
	if err != nil {
		return 0, err
	}
	return took, deleted.Close()
}

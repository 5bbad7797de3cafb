package networkpolicy

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"

	"roost/appliance/component/kubernetes/kube"
)

// nodeText returns a node as the API server sends it, made in a year.
func nodeText(name string, year int, pods, address string) string {
	return fmt.Sprintf(`{"metadata":{"name":%q,"creationTimestamp":"%d-01-01T00:00:00Z"},"spec":{"podCIDR":%q},
		"status":{"addresses":[{"type":"Hostname","address":%[1]q},{"type":"InternalIP","address":%[4]q}]}}`,
		name, year, pods, address)
}

func TestPodRoutes(t *testing.T) {
	for name, test := range map[string]struct{ pods, address, want string }{
		"a neighbour":            {"10.244.2.0/24", "10.77.0.4", " 10.244.2.0/24:10.77.0.4"},
		"no range yet":           {"", "10.77.0.4", ""},
		"no IPv4 address":        {"10.244.2.0/24", "fd00::4", ""},
		"outside the cluster":    {"10.77.0.0/25", "10.77.0.4", ""},
		"wider than the cluster": {"10.244.0.0/14", "10.77.0.4", ""},
		"inside our own range":   {"10.244.0.128/25", "10.77.0.4", ""},
		"inside an older range":  {"10.244.1.0/25", "10.77.0.4", ""},
	} {
		nodes := map[string]peerNode{}
		for _, text := range []string{
			nodeText("self", 2028, "10.244.0.0/24", "10.77.0.2"), nodeText("older", 2026, "10.244.1.0/24", "10.77.0.3"),
			nodeText("newer", 2027, test.pods, test.address),
		} {
			var n peerNode
			if err := json.Unmarshal([]byte(text), &n); err != nil {
				t.Fatal(err)
			}
			nodes[n.Metadata.Name] = n
		}
		got := fmt.Sprint(podRoutes(nodes, "self", "10.244.0.0/16"))
		if want := "map[10.244.1.0/24:10.77.0.3" + test.want + "]"; got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}

// routeLog hands over the routes that it is to set.
type routeLog chan string

func (l routeLog) SetPodRoutes(via map[netip.Prefix]netip.Addr) error {
	l <- fmt.Sprint(via)
	return nil
}

func (l routeLog) await(t *testing.T, want string) {
	t.Helper()
	for got, late := "", time.After(time.Minute); got != want; {
		select {
		case got = <-l:
		case <-late:
			t.Fatalf("the routes are %s, want %s", got, want)
		}
	}
}

// TestRoutesFollowNodes has a node move and leave, and then this host leave the cluster.
func TestRoutesFollowNodes(t *testing.T) {
	events := make(chan string)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/api/v1/nodes" {
			http.NotFound(w, r) // routes do not wait for policies
			return
		}
		if r.URL.Query().Get("watch") == "" {
			fmt.Fprintf(w, `{"items":[%s,%s]}`,
				nodeText("two", 2026, "10.244.1.0/24", "10.77.0.3"),
				nodeText("three", 2026, "10.244.2.0/24", "10.77.0.4"))
			return
		}
		for {
			w.(http.Flusher).Flush()
			select {
			case event := <-events:
				fmt.Fprint(w, event)
			case <-r.Context().Done():
				return
			}
		}
	}))
	defer server.Close()
	routes := make(routeLog, 100)
	api := kube.NewClient(server.URL, server.Client().Transport)
	e := &Enforcer{Routes: routes, Log: slog.New(slog.DiscardHandler)}
	e.SetTarget(&Target{API: api, Nodes: api, Node: "one", Network: "10.244.0.0/16", Key: "k"})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- e.Run(ctx) }()
	defer func() { cancel(); <-ended }()

	routes.await(t, "map[10.244.1.0/24:10.77.0.3 10.244.2.0/24:10.77.0.4]")
	events <- `{"type":"MODIFIED","object":` + nodeText("two", 2026, "10.244.1.0/24", "10.77.0.9") + "}"
	events <- `{"type":"DELETED","object":` + nodeText("three", 2026, "10.244.2.0/24", "10.77.0.4") + "}"
	routes.await(t, "map[10.244.1.0/24:10.77.0.9]")
	e.SetTarget(nil)
	routes.await(t, "map[]")
}

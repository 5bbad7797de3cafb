// Package vmimagetest has a fake of the parts of glance and cinder that imports use.
package vmimagetest

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"roost/appliance/component/openstack/session"
	"roost/appliance/component/openstack/session/sessiontest"
)

// Glance stores images in memory, as if in Ceph.
type Glance struct {
	Session *session.Session // session with both APIs

	mu      sync.Mutex // guards the fields below
	images  []map[string]any
	data    map[string][]byte // contents by ID
	created int
	free    float64
	used    string
}

// New starts a server that ends with the test.
func New(t *testing.T) *Glance {
	g := &Glance{data: map[string][]byte{}, free: 100}
	server := httptest.NewServer(g)
	t.Cleanup(server.Close)
	g.Session = sessiontest.At(server.URL, "")
	return g
}

// Set sets the free GiB of Ceph, and the ID of an image that has clones. IDs count from 0.
func (g *Glance) Set(free float64, used string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.free = free
	g.used = used
}

// Images returns the records of the images that are not hidden.
func (g *Glance) Images() []map[string]any {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.visible()
}

func (g *Glance) visible() (list []map[string]any) {
	for _, i := range g.images {
		if i["os_hidden"] != true {
			list = append(list, maps.Clone(i))
		}
	}
	return list
}

// Data returns the content of an image.
func (g *Glance) Data(id string) []byte {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.data[id]
}

func (g *Glance) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	g.mu.Lock()
	defer g.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	id, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/images/"), "/")
	at := slices.IndexFunc(g.images, func(i map[string]any) bool { return i["id"] == id })
	switch {
	case err != nil:
		w.WriteHeader(http.StatusBadRequest)
	case r.URL.Path == "/info/stores":
		fmt.Fprint(w, `{"stores": [{"id": "ceph"}]}`)
	case r.URL.Path == "/scheduler-stats/get_pools":
		fmt.Fprintf(w, `{"pools": [{"capabilities": {"free_capacity_gb": %f}}]}`, g.free)
	case r.Method == http.MethodGet:
		name := r.URL.Query().Get("name")
		json.NewEncoder(w).Encode(map[string]any{"images": slices.DeleteFunc(append([]map[string]any{}, g.visible()...),
			func(i map[string]any) bool { return name != "" && i["name"] != name })})
	case r.Method == http.MethodPost:
		image := map[string]any{"id": fmt.Sprint(g.created), "status": "queued"}
		_ = json.Unmarshal(body, &image)
		g.images = append(g.images, image)
		g.created++
		w.WriteHeader(http.StatusCreated)
		json.NewEncoder(w).Encode(image)
	case at < 0:
		w.WriteHeader(http.StatusNotFound)
	case r.Method == http.MethodPut:
		g.images[at]["status"] = "active"
		g.images[at]["size"] = len(body)
		g.data[id] = body
		w.WriteHeader(http.StatusNoContent)
	case r.Method == http.MethodPatch:
		patch(g.images[at], body)
		json.NewEncoder(w).Encode(g.images[at])
	case id == g.used:
		w.WriteHeader(http.StatusConflict)
	default:
		g.images = slices.Delete(g.images, at, at+1)
		w.WriteHeader(http.StatusNoContent)
	}
}

func patch(image map[string]any, body []byte) {
	var changes []struct {
		Op, Path string
		Value    any
	}
	_ = json.Unmarshal(body, &changes)
	for _, c := range changes {
		image[c.Path[1:]] = c.Value
		if c.Op == "remove" {
			delete(image, c.Path[1:])
		}
	}
}

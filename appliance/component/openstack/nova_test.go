package openstack

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/openstack/session"
	"roost/appliance/component/openstack/session/sessiontest"
	"roost/images"
)

// fakeNova has the parts of the compute API that drains and evacuations use, and of the program rbd. The scenario cloud
// runs them against the real ones.
type fakeNova struct {
	session *session.Session // session of the host that was attached last
	machine
	servers    []server
	nodes      []node
	service    computeService // compute service of the host "a"
	evacuating []string
	migrated   string         // the last update of a live migration that is running
	ports      string         // ports of VMs in Open vSwitch
	disks      map[string]int // watchers, by the name of an image
	actions    []string       // requested actions, such as "evacuate web"
	down       bool
	slow       bool // the client gives up before an action is answered

	disconnected []string // queues without a consumer

	placement *api.Placement
	now       time.Time
}

func newFakeNova(free ...int) *fakeNova {
	n := &fakeNova{service: computeService{ID: "s", Status: "enabled"}, disks: map[string]int{}, now: time.Unix(1e9, 0)}
	n.running, n.placement = map[string]time.Time{unitOf("nova-compute"): n.now}, placement()
	n.placement.Cloud, n.nodes = &api.Cloud{Ceph: true}, nodesWith(free...)
	return n
}

// nodesWith returns the hypervisors a, b and so on, with so much free memory.
func nodesWith(free ...int) (nodes []node) {
	for i, memory := range free {
		nodes = append(nodes, node{State: "up", Status: "enabled", Memory: memory + 512, Used: 512})
		nodes[i].Service.Host = string(rune('a' + i))
	}
	return nodes
}

func vm(name string, memory int) server {
	s := server{ID: name, Name: name, Host: "a", State: "active", Image: object{}}
	s.Flavor.RAM = memory
	return s
}

func (n *fakeNova) RoundTrip(r *http.Request) (*http.Response, error) {
	if n.down {
		return nil, errors.New("connection refused")
	}
	var in, out object
	if r.Body != nil {
		if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
			return nil, err
		}
	}
	path := strings.TrimPrefix(r.URL.Path, "/v2.1/")
	i := slices.IndexFunc(n.servers, func(s server) bool { return strings.HasPrefix(path+"/", "servers/"+s.ID+"/") })
	switch {
	case path == "servers/detail":
		out = object{"servers": slices.DeleteFunc(slices.Clone(n.servers),
			func(s server) bool { return s.Host != r.URL.Query().Get("host") })}
	case path == "os-hypervisors/detail":
		out = object{"hypervisors": n.nodes}
	case path == "os-services":
		out = object{"services": []computeService{n.service}}
	case path == "os-migrations" && r.URL.Query().Get("migration_type") == "live-migration":
		out = object{"migrations": []object{{"updated_at": n.migrated}}}
	case path == "os-migrations":
		list := []object{{"instance_uuid": "web", "status": "accepted", "created_at": "2001-01-01T00:00:00.000000"}}
		for _, id := range n.evacuating {
			list = append(list, object{"instance_uuid": id, "status": "accepted",
				"created_at": time.Now().UTC().Format("2006-01-02T15:04:05.000000")})
		}
		out = object{"migrations": list}
	case path == "os-services/s" && in["forced_down"] != nil:
		n.service.ForcedDown = in["forced_down"].(bool)
	case path == "os-services/s" && r.Method == http.MethodPut:
		n.service.Status = in["status"].(string)
		n.service.Reason, _ = in["disabled_reason"].(string)
	case i >= 0 && strings.HasSuffix(path, "/diagnostics"):
		n.actions = append(n.actions, "diagnostics "+n.servers[i].Name)
	case i >= 0 && r.Method == http.MethodGet:
		out = object{"server": n.servers[i]}
	case i >= 0:
		for action := range in {
			n.actions = append(n.actions, action+" "+n.servers[i].Name)
		}
		if n.slow {
			return nil, context.DeadlineExceeded
		}
	case strings.HasPrefix(path, "servers/") && r.Method == http.MethodGet:
		w := httptest.NewRecorder()
		http.Error(w, `{"itemNotFound": {"message": "Instance could not be found."}}`, http.StatusNotFound)
		return w.Result(), nil
	default:
		return nil, fmt.Errorf("unexpected request %s %s", r.Method, r.URL)
	}
	w := httptest.NewRecorder()
	err := json.NewEncoder(w).Encode(out)
	return w.Result(), err
}

func (n *fakeNova) Run(ctx context.Context, input []byte, program string, args ...string) ([]byte, error) {
	switch last := args[len(args)-1]; {
	case program == "ovs-vsctl" && slices.Contains(args, "find"):
		return []byte(n.ports), nil
	case program != "rbd":
		return n.machine.Run(ctx, input, program, args...)
	case last == "ls":
		names := []string{}
		for name := range n.disks {
			names = append(names, name)
		}
		return json.Marshal(names)
	default:
		return json.Marshal(object{"watchers": make([]object, n.disks[last])})
	}
}

// attach makes h a host of the fake's cloud that has logged in.
func (n *fakeNova) attach(t *testing.T, h *Host, name string) {
	secrets := map[string][]byte{}
	for _, name := range passwords() {
		secrets[name] = []byte("x")
	}
	text, err := json.Marshal(secrets)
	if err != nil {
		t.Fatal(err)
	}
	h.Root, h.Machine, h.Node, h.Keys = t.TempDir(), n, name, keep{secretsFile: text}
	h.Now, h.Placement = func() time.Time { return n.now }, func() *api.Placement { return n.placement }
	h.inspect = func(queues []string) (list []backlog, err error) {
		for _, name := range queues {
			list = append(list, backlog{queue: name})
			if !slices.Contains(n.disconnected, name) {
				list[len(list)-1].consumers = 1
			}
		}
		return list, nil
	}
	h.Image = []images.Component{{Name: "openstack-controller"}, {Name: "openstack-compute"}, {Name: cephPart}}
	n.session = sessiontest.Through(n)
	_, err = h.sessions.Get(session.KeystoneURL("10.0.0.2"), func() (*session.Session, error) { return n.session, nil })
	if err != nil {
		t.Fatal(err)
	}
}

// writeFile creates a file below a host's root.
func writeFile(t *testing.T, root, name, text string) {
	path := filepath.Join(root, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
}

// runGuest makes libvirt's state of a VM with one disk, whose type is network or file.
func runGuest(t *testing.T, h *Host, name, disk string) {
	writeFile(t, h.Root, guestsDir+"/"+name+".xml", fmt.Sprintf("<domstatus><domain><name>%s</name><uuid>%[1]s</uuid>"+
		"<devices><disk type='%s'/></devices></domain></domstatus>", name, disk))
}

package novatest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/component/openstack/session"
	"roost/appliance/component/openstack/session/sessiontest"
	"roost/images"
)

// Cloud has the parts of the compute API that drains and evacuations use, and of the program rbd. The scenario cloud
// runs them against the real ones.
type Cloud struct {
	Session *session.Session // session of the host that was attached last
	openstacktest.Machine
	Servers    []nova.Server
	Nodes      []nova.Node
	Service    nova.ComputeService // compute service of the host "a"
	Evacuating []string
	Migrated   string         // the last update of a live migration that is running
	Ports      string         // ports of VMs in Open vSwitch
	Disks      map[string]int // watchers, by the name of an image
	Actions    []string       // requested actions, such as "evacuate web"
	Down       bool
	Slow       bool // the client gives up before an action is answered

	Disconnected []string // queues without a consumer

	Placement *api.Placement
	Now       time.Time
}

// New returns a cloud with Ceph, and with the hypervisors of [NodesWith].
func New(free ...int) *Cloud {
	n := &Cloud{Service: nova.ComputeService{ID: "s", Status: "enabled"}, Disks: map[string]int{},
		Now: time.Unix(1e9, 0)}
	n.Running = map[string]time.Time{deployment.UnitOf("nova-compute"): n.Now}
	n.Placement = openstacktest.Placement()
	n.Placement.Cloud = &api.Cloud{Ceph: true}
	n.Nodes = NodesWith(free...)
	return n
}

// NodesWith returns the hypervisors a, b and so on, with so much free memory.
func NodesWith(free ...int) (nodes []nova.Node) {
	for i, memory := range free {
		nodes = append(nodes, nova.Node{State: "up", Status: "enabled", Memory: memory + 512, Used: 512})
		nodes[i].Service.Host = string(rune('a' + i))
	}
	return nodes
}

// VM returns an active VM from an image on the host a, with so many MiB of memory.
func VM(name string, memory int) nova.Server {
	s := nova.Server{ID: name, Name: name, Host: "a", State: "active", Image: nova.Object{}}
	s.Flavor.RAM = memory
	return s
}

func (c *Cloud) RoundTrip(r *http.Request) (*http.Response, error) {
	if c.Down {
		return nil, errors.New("connection refused")
	}
	var in, out nova.Object
	if r.Body != nil {
		if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
			return nil, err
		}
	}
	path := strings.TrimPrefix(r.URL.Path, "/v2.1/")
	i := slices.IndexFunc(c.Servers, func(s nova.Server) bool {
		return strings.HasPrefix(path+"/", "servers/"+s.ID+"/")
	})
	switch {
	case path == "servers/detail":
		out = nova.Object{"servers": slices.DeleteFunc(slices.Clone(c.Servers),
			func(s nova.Server) bool { return s.Host != r.URL.Query().Get("host") })}
	case path == "os-hypervisors/detail":
		out = nova.Object{"hypervisors": c.Nodes}
	case path == "os-services":
		out = nova.Object{"services": []nova.ComputeService{c.Service}}
	case path == "os-migrations" && r.URL.Query().Get("migration_type") == "live-migration":
		out = nova.Object{"migrations": []nova.Object{{"updated_at": c.Migrated}}}
	case path == "os-migrations":
		list := []nova.Object{{"instance_uuid": "web", "status": "accepted",
			"created_at": "2001-01-01T00:00:00.000000"}}
		for _, id := range c.Evacuating {
			list = append(list, nova.Object{"instance_uuid": id, "status": "accepted",
				"created_at": time.Now().UTC().Format("2006-01-02T15:04:05.000000")})
		}
		out = nova.Object{"migrations": list}
	case path == "os-services/s" && in["forced_down"] != nil:
		c.Service.ForcedDown = in["forced_down"].(bool)
	case path == "os-services/s" && r.Method == http.MethodPut:
		c.Service.Status = in["status"].(string)
		c.Service.Reason, _ = in["disabled_reason"].(string)
	case i >= 0 && strings.HasSuffix(path, "/diagnostics"):
		c.Actions = append(c.Actions, "diagnostics "+c.Servers[i].Name)
	case i >= 0 && r.Method == http.MethodGet:
		out = nova.Object{"server": c.Servers[i]}
	case i >= 0:
		for action := range in {
			c.Actions = append(c.Actions, action+" "+c.Servers[i].Name)
		}
		if c.Slow {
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

func (c *Cloud) Run(ctx context.Context, input []byte, program string, args ...string) ([]byte, error) {
	switch last := args[len(args)-1]; {
	case program == "ovs-vsctl" && slices.Contains(args, "find"):
		return []byte(c.Ports), nil
	case program != "rbd":
		return c.Machine.Run(ctx, input, program, args...)
	case last == "ls":
		names := []string{}
		for name := range c.Disks {
			names = append(names, name)
		}
		return json.Marshal(names)
	default:
		return json.Marshal(nova.Object{"watchers": make([]nova.Object, c.Disks[last])})
	}
}

// Attach makes h a host of the fake's cloud that has logged in.
func (c *Cloud) Attach(t *testing.T, h *deployment.Part, name string) {
	secrets := map[string][]byte{}
	for _, name := range openstack.Passwords() {
		secrets[name] = []byte("x")
	}
	text, err := json.Marshal(secrets)
	if err != nil {
		t.Fatal(err)
	}
	h.Root = t.TempDir()
	h.Machine = c
	h.Node = name
	h.Keys = openstacktest.Keys{deployment.SecretsFile: text}
	h.Now = func() time.Time { return c.Now }
	h.Placement = func() *api.Placement { return c.Placement }
	h.InspectQueues = func(queues []string) (list []deployment.Backlog, err error) {
		for _, name := range queues {
			list = append(list, deployment.Backlog{Queue: name})
			if !slices.Contains(c.Disconnected, name) {
				list[len(list)-1].Consumers = 1
			}
		}
		return list, nil
	}
	h.Image = []images.Component{{Name: "openstack-controller"}, {Name: "openstack-compute"},
		{Name: deployment.CephPart}}
	c.Session = sessiontest.Through(c)
	_, err = h.Sessions.Get(session.KeystoneURL("10.0.0.2"), func() (*session.Session, error) { return c.Session, nil })
	if err != nil {
		t.Fatal(err)
	}
}

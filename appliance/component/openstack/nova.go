package openstack

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/gophercloud/gophercloud/v2"

	"roost/appliance/component/openstack/session"
)

// microversion is the last one of the compute API that reports the memory of hypervisors. With it, an evacuation also
// starts the VMs that were running, and only those.
const microversion = "2.87"

// statusUnknown is the status of the partial records with which nova responds while the database of a cell is down.
// They have no host and no state.
const statusUnknown = "UNKNOWN"

// ErrCellDown reports such a response.
var ErrCellDown = errors.New("nova cannot reach the database of its cell")

// server is a VM in nova's API.
type server struct {
	ID, Name, Status string
	Host             string `json:"OS-EXT-SRV-ATTR:host"`
	State            string `json:"OS-EXT-STS:vm_state"`
	Task             string `json:"OS-EXT-STS:task_state"`
	Progress         int
	Metadata         map[string]string
	Flavor           struct{ RAM, Ephemeral, Swap int }
	Image            any                   // "" if it boots from a volume
	Volumes          []struct{ ID string } `json:"os-extended-volumes:volumes_attached"`
}

// node is a hypervisor in nova's API.
type node struct {
	ID, State, Status string
	Memory            int `json:"memory_mb"`
	Used              int `json:"memory_mb_used"` // including the reserved part
	Service           struct {
		ID, Host string
		Reason   string `json:"disabled_reason"`
	}
	CPU struct{ Features []string } `json:"cpu_info"`
}

// accepts reports whether nova schedules VMs to the hypervisor.
func (n *node) accepts() bool { return n.State == "up" && n.Status == "enabled" }

// computeService is the record of a host's nova-compute.
type computeService struct {
	ID, State, Status string
	Reason            string `json:"disabled_reason"`
	ForcedDown        bool   `json:"forced_down"`
}

// novaClient sends requests about VMs and hypervisors to nova, and to the services that have parts of VMs.
type novaClient struct{ *session.Session }

// nova sends a request to the compute API. in and out may be nil.
func (c *novaClient) nova(ctx context.Context, method, path string, in, out any) error {
	client := c.Service("compute")
	client.Microversion = microversion
	_, err := client.Request(ctx, method, client.Endpoint+path, &gophercloud.RequestOpts{
		JSONBody: in, JSONResponse: out, OkCodes: []int{http.StatusOK, http.StatusAccepted, http.StatusNoContent},
	})
	if refused, ok := err.(gophercloud.ErrUnexpectedResponseCode); ok {
		var body map[string]struct{ Message string }
		_ = json.Unmarshal(refused.Body, &body) // the proxy's errors are not JSON
		for _, problem := range body {
			return refusal{refused.Actual, problem.Message}
		}
		return fmt.Errorf("nova returned status %d", refused.Actual)
	}
	return err
}

// refusal is an error that nova has explained.
type refusal struct {
	status  int
	message string
}

func (r refusal) Error() string { return r.message }

// servers returns the VMs of all projects on a host.
func (c *novaClient) servers(ctx context.Context, host string) ([]server, error) {
	var page struct{ Servers []server } // of 1,000
	err := c.nova(ctx, http.MethodGet, "servers/detail?all_tenants=1&host="+url.QueryEscape(host), nil, &page)
	if err != nil {
		return nil, fmt.Errorf("cannot list the VMs of %s: %w", host, err)
	}
	return page.Servers, nil
}

func (c *novaClient) server(ctx context.Context, id string) (server, error) {
	var response struct{ Server server }
	err := c.nova(ctx, http.MethodGet, "servers/"+id, nil, &response)
	if response.Server.Status == statusUnknown && response.Server.State == "" {
		return server{}, ErrCellDown
	}
	return response.Server, err
}

// nodes returns all hypervisors.
func (c *novaClient) nodes(ctx context.Context) ([]node, error) {
	var page struct{ Hypervisors []node }
	if err := c.nova(ctx, http.MethodGet, "os-hypervisors/detail", nil, &page); err != nil {
		return nil, fmt.Errorf("cannot list hypervisors of nova: %w", err)
	}
	return page.Hypervisors, nil
}

// computeService returns the record of a host, or nil if it has not registered.
func (c *novaClient) computeService(ctx context.Context, host string) (*computeService, error) {
	var page struct{ Services []*computeService }
	err := c.nova(ctx, http.MethodGet, "os-services?binary=nova-compute&host="+url.QueryEscape(host), nil, &page)
	if err != nil {
		return nil, fmt.Errorf("cannot read the compute service of %s: %w", host, err)
	}
	if len(page.Services) == 0 {
		return nil, nil
	}
	if page.Services[0].Status == statusUnknown {
		return nil, fmt.Errorf("cannot read the compute service of %s: %w", host, ErrCellDown)
	}
	return page.Services[0], nil
}

// ago returns a past time in the format of nova, which sorts as text.
func ago(d time.Duration) string { return time.Now().Add(-d).UTC().Format("2006-01-02T15:04:05") }

// object is the body of a request.
type object map[string]any

func (c *novaClient) updateService(ctx context.Context, s *computeService, change object) error {
	return c.nova(ctx, http.MethodPut, "os-services/"+s.ID, change, nil)
}

// request starts an action of a VM.
func (c *novaClient) request(ctx context.Context, s server, action string, options object) error {
	return c.nova(ctx, http.MethodPost, "servers/"+s.ID+"/action", object{action: options}, nil)
}

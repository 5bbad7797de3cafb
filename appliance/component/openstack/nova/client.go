package nova

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/services"

	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/session"
)

// microversion is the last one of the compute API that reports the memory of hypervisors. With it, an evacuation also
// starts the VMs that were running, and only those.
const microversion = "2.87"

// statusUnknown is the status of the partial records with which nova responds while the database of a cell is down.
// They have no host and no state.
const statusUnknown = "UNKNOWN"

// Server is a VM in nova's API.
// Server returns the VM with an ID.
type Server struct {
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

// Node is a hypervisor in nova's API.
type Node struct {
	ID, State, Status string
	Memory            int `json:"memory_mb"`
	Used              int `json:"memory_mb_used"` // including the reserved part
	Service           struct {
		ID, Host string
		Reason   string `json:"disabled_reason"`
	}
	CPU struct{ Features []string } `json:"cpu_info"`
}

// Accepts reports whether nova schedules VMs to the hypervisor.
func (n *Node) Accepts() bool { return n.State == "up" && n.Status == "enabled" }

// ComputeService is the record of a host's nova-compute.
type ComputeService struct {
	ID, State, Status string
	Reason            string `json:"disabled_reason"`
	ForcedDown        bool   `json:"forced_down"`
}

// Client sends requests about VMs and hypervisors to nova, and to the services that have parts of VMs.
type Client struct{ *session.Session }

// Do sends a request to the compute API. in and out may be nil.
func (c *Client) Do(ctx context.Context, method, path string, in, out any) error {
	client := c.Service("compute")
	client.Microversion = microversion
	_, err := client.Request(ctx, method, client.Endpoint+path, &gophercloud.RequestOpts{
		JSONBody: in, JSONResponse: out, OkCodes: []int{http.StatusOK, http.StatusAccepted, http.StatusNoContent},
	})
	if refused, ok := err.(gophercloud.ErrUnexpectedResponseCode); ok {
		var body map[string]struct{ Message string }
		_ = json.Unmarshal(refused.Body, &body) // the proxy's errors are not JSON
		for _, problem := range body {
			return Refusal{refused.Actual, problem.Message}
		}
		return fmt.Errorf("nova returned status %d", refused.Actual)
	}
	return err
}

// Refusal is an error that nova has explained.
type Refusal struct {
	Status  int
	Message string
}

func (r Refusal) Error() string { return r.Message }

// Servers returns the VMs of all projects on a host.
func (c *Client) Servers(ctx context.Context, host string) ([]Server, error) {
	var page struct{ Servers []Server } // a page has up to 1,000 VMs
	err := c.Do(ctx, http.MethodGet, "servers/detail?all_tenants=1&host="+url.QueryEscape(host), nil, &page)
	if err != nil {
		return nil, fmt.Errorf("cannot list the VMs of %s: %w", host, err)
	}
	return page.Servers, nil
}

// Server returns the VM with an ID.
func (c *Client) Server(ctx context.Context, id string) (Server, error) {
	var response struct{ Server Server }
	err := c.Do(ctx, http.MethodGet, "servers/"+id, nil, &response)
	if response.Server.Status == statusUnknown && response.Server.State == "" {
		return Server{}, openstack.ErrCellDown
	}
	return response.Server, err
}

// Nodes returns all hypervisors.
func (c *Client) Nodes(ctx context.Context) ([]Node, error) {
	var page struct{ Hypervisors []Node }
	if err := c.Do(ctx, http.MethodGet, "os-hypervisors/detail", nil, &page); err != nil {
		return nil, fmt.Errorf("cannot list hypervisors of nova: %w", err)
	}
	return page.Hypervisors, nil
}

// ComputeService returns the record of a host, or nil if it has not registered.
func (c *Client) ComputeService(ctx context.Context, host string) (*ComputeService, error) {
	var page struct{ Services []*ComputeService }
	err := c.Do(ctx, http.MethodGet, "os-services?binary=nova-compute&host="+url.QueryEscape(host), nil, &page)
	if err != nil {
		return nil, fmt.Errorf("cannot read the compute service of %s: %w", host, err)
	}
	if len(page.Services) == 0 {
		return nil, nil
	}
	if page.Services[0].Status == statusUnknown {
		return nil, fmt.Errorf("cannot read the compute service of %s: %w", host, openstack.ErrCellDown)
	}
	return page.Services[0], nil
}

// Ago returns a past time in the format of nova, which sorts as text.
func Ago(d time.Duration) string { return time.Now().Add(-d).UTC().Format("2006-01-02T15:04:05") }

// Object is the body of a request.
type Object map[string]any

// UpdateService changes the record of a host's nova-compute.
func (c *Client) UpdateService(ctx context.Context, s *ComputeService, change Object) error {
	return c.Do(ctx, http.MethodPut, "os-services/"+s.ID, change, nil)
}

// Act starts an action of a VM.
func (c *Client) Act(ctx context.Context, s Server, action string, options Object) error {
	return c.Do(ctx, http.MethodPost, "servers/"+s.ID+"/action", Object{action: options}, nil)
}

// Evacuating returns the IDs of the VMs whose recent evacuation from a host has one of these statuses.
func (c *Client) Evacuating(ctx context.Context, host string, statuses ...string) (ids []string, err error) {
	var page struct {
		Migrations []struct {
			Server  string `json:"instance_uuid"`
			Created string `json:"created_at"`
			Status  string
		}
	}
	// Nova never ends a record whose target was lost.
	since := Ago(10 * time.Minute)
	err = c.Do(ctx, http.MethodGet, "os-migrations?migration_type=evacuation&source_compute="+host, nil, &page)
	for _, m := range page.Migrations {
		if slices.Contains(statuses, m.Status) && m.Created >= since {
			ids = append(ids, m.Server)
		}
	}
	return ids, err
}

// ServicesUp returns nil if the named nova services are up.
func (c *Client) ServicesUp(ctx context.Context, names ...string) error {
	page, err := services.List(c.Service("compute"), nil).AllPages(ctx)
	if err != nil {
		return fmt.Errorf("cannot list services of nova: %w", err)
	}
	list, err := services.ExtractServices(page)
	if err != nil {
		return fmt.Errorf("cannot list services of nova: %w", err)
	}
	for _, name := range names {
		if !slices.ContainsFunc(list, func(s services.Service) bool { return s.Binary == name && s.State == "up" }) {
			return fmt.Errorf("%s has not reported to nova yet", name)
		}
	}
	return nil
}

package vm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/openstack"
)

// Keys in the metadata of a server.
const (
	keyImage = "roost:image"
	keyISO   = "roost:iso"
	keyOS    = "roost:os"
	keyTPM   = "roost:tpm" // the recipe makes nova read it

	keyInstaller = "roost:installer" // set until the installation on a local disk is finished
)

const maxName = 100 // bytes of a name that a user of OpenStack has chosen

var uuid = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// server is a VM in nova's API.
type server struct {
	ID, Name, Description, Status string
	Project                       string `json:"tenant_id"`
	Host                          string `json:"OS-EXT-SRV-ATTR:host"`
	Domain                        string `json:"OS-EXT-SRV-ATTR:instance_name"`
	RootDevice                    string `json:"OS-EXT-SRV-ATTR:root_device_name"`
	State                         string `json:"OS-EXT-STS:vm_state"`
	Task                          string `json:"OS-EXT-STS:task_state"`
	Power                         int    `json:"OS-EXT-STS:power_state"`
	LockReason                    string `json:"locked_reason"`
	ConfigDrive                   string `json:"config_drive"` // empty: it has none
	Locked                        bool
	Created, Updated              time.Time
	Image                         any // "" if it boots from a volume
	Fault                         struct{ Message string }
	Metadata                      map[string]string
	Tags                          []string
	Flavor                        flavor
}

func (s *server) path(parts ...string) string {
	return strings.Join(append([]string{"servers", s.ID}, parts...), "/")
}

func (s *server) name() string { return api.Sanitize(s.Name, maxName) }

// ref returns the VM's name if that can be typed in a command as it is, or else its UUID.
func (s *server) ref() string {
	if api.ValidateVMName(s.Name) != nil {
		return s.ID
	}
	return s.Name
}

func (s *server) bootsFromVolume() bool { return s.Image == "" }

// has reports whether an operation concerns the server.
func (s *server) has(op *api.VMOperation) bool {
	return op.VM == s.ID || slices.Contains(s.Tags, markPrefix+op.ID)
}

// state returns [api.VM.State]. Nova keeps a VM active for up to ten minutes after its hypervisor has reported another
// power state (nova/compute/power_state.py), and keeps it rescued forever.
func (s *server) state() string {
	inactive := map[int]string{3: "paused", 4: api.VMStopped, 6: "crashed"}[s.Power]
	switch {
	case s.State == "active":
		return cmp.Or(inactive, api.VMRunning)
	case s.isRescuedWithISO():
		return cmp.Or(inactive, api.VMInstalling)
	}
	return cmp.Or(map[string]string{"building": api.VMCreating, "error": api.VMFailed}[s.State], s.State)
}

func (s *server) view(nics []api.VMNIC, running []*api.VMOperation) api.VM {
	v := api.VM{
		ID: s.ID, Name: s.name(), State: s.state(), Task: s.Task, Fault: sentence(s.Fault.Message), Host: s.Host,
		Created: s.Created, CPUs: s.Flavor.CPUs, Memory: int64(s.Flavor.Memory) << 20, NICs: nics,
		Image: api.Sanitize(cmp.Or(s.Metadata[keyImage], s.Metadata[keyISO]), maxName),
		OS:    api.Sanitize(s.Metadata[keyOS], maxName), TPM: s.Metadata[keyTPM] == "2.0",
	}
	if order, err := strconv.Atoi(s.Metadata[api.VMStartOrderKey]); err == nil {
		v.StartOrder = &order
	}
	for _, op := range running {
		if s.has(op) {
			v.Operation = op
		}
	}
	if v.Operation != nil && v.Operation.Action == ActionCreate {
		v.State = api.VMCreating
	}
	return v
}

// servers returns the VMs of the default project that match a query.
func (c *client) servers(ctx context.Context, query string) (list []*server, err error) {
	const pageSize = 1000 // nova's limit; without it in the query, nova lists partial records while a cell is down
	for marker := ""; ; marker = "&marker=" + list[len(list)-1].ID {
		var page struct{ Servers []*server }
		if err := c.get(ctx, nova, "servers/detail?limit=1000&"+query+marker, &page); err != nil {
			return nil, err
		}
		list = append(list, page.Servers...)
		if len(page.Servers) < pageSize {
			return list, nil
		}
	}
}

// named returns the VMs with a name. Nova's filter is a regular expression that ignores case.
func (c *client) named(ctx context.Context, name string) ([]*server, error) {
	list, err := c.servers(ctx, "name="+url.QueryEscape("^"+regexp.QuoteMeta(name)+"$"))
	return slices.DeleteFunc(list, func(s *server) bool { return s.Name != name }), err
}

func (c *client) server(ctx context.Context, id string) (*server, error) {
	var response struct{ Server server }
	err := c.get(ctx, nova, "servers/"+id, &response)
	return &response.Server, cmp.Or(err, response.Server.checkComplete())
}

// checkComplete returns an error for the partial record with which nova responds while the database of a cell is down.
func (s *server) checkComplete() error {
	if s.Status == "UNKNOWN" && s.State == "" {
		return outage{openstack.ErrCellDown}
	}
	return nil
}

// find returns the VM with a name or UUID.
func (c *client) find(ctx context.Context, ref string) (*server, error) {
	if uuid.MatchString(ref) {
		if s, err := c.server(ctx, ref); ignore(http.StatusNotFound, err) != nil || s.Project == c.site.Project() {
			return s, err
		}
	}
	list, err := c.named(ctx, ref)
	switch {
	case err != nil:
		return nil, err
	case len(list) == 0:
		return nil, &api.Problem{Kind: api.NotFound, Detail: "there is no such VM", Hint: "run roost vm list"}
	case len(list) > 1:
		return nil, conflict("use an ID from roost vm list -o wide", "%d VMs have this name", len(list))
	}
	return list[0], nil
}

// awaitIdle waits until nova has no task for a VM.
func (c *client) awaitIdle(ctx context.Context, id string) (s *server, err error) {
	err = c.await(ctx, func() (bool, error) {
		s, err = c.server(ctx, id)
		return s.Task == "" && s.State != "building", err
	})
	return s, err
}

// act requests an action, waits for its end, and checks that the VM then has a vm_state. Nova sets the task before it
// responds.
func (c *client) act(ctx context.Context, s *server, request object, want string) error {
	if err := c.post(ctx, nova, s.path("action"), request, nil); err != nil {
		return err
	}
	return c.awaitState(ctx, s.ID, want)
}

func (c *client) awaitState(ctx context.Context, id, want string) error {
	s, err := c.awaitIdle(ctx, id)
	if err != nil || s.State == want {
		return err
	}
	return c.failure(ctx, s, "it is "+s.state())
}

// instanceAction is a request in the history of a server.
type instanceAction struct {
	Action  string
	Request string `json:"request_id"`
	Message string // empty unless it has failed
}

const maxActions = 100 // length of the recent history

// actions returns the recent history of a VM, the newest first.
func (c *client) actions(ctx context.Context, s *server) ([]instanceAction, error) {
	var response struct{ InstanceActions []instanceAction }
	err := c.get(ctx, nova, s.path("os-instance-actions?limit="+strconv.Itoa(maxActions)), &response)
	return response.InstanceActions, err
}

// failure returns the reason why nova's last action on a VM has failed, or else an error with the observed result.
func (c *client) failure(ctx context.Context, s *server, result string) error {
	if s.Fault.Message != "" {
		return errors.New("nova: " + sentence(s.Fault.Message))
	}
	var response struct {
		InstanceAction struct{ Events []struct{ Details string } }
	}
	if actions, _ := c.actions(ctx, s); len(actions) > 0 { // the details are optional
		_ = c.get(ctx, nova, s.path("os-instance-actions", actions[0].Request), &response)
	}
	for _, event := range response.InstanceAction.Events {
		if event.Details != "" {
			return fmt.Errorf("%s; nova: %s", result, sentence(event.Details))
		}
	}
	return fmt.Errorf("%s; see openstack server event list %s", result, s.ID)
}

func (c *client) deleteServer(ctx context.Context, s *server) error {
	if err := c.remove(ctx, nova, s.path()); err != nil {
		return err
	}
	polls := 0
	return ignore(http.StatusNotFound, c.await(ctx, func() (bool, error) {
		now, err := c.server(ctx, s.ID)
		polls++
		if err == nil && now.State == "error" && now.Task == "" {
			err = c.checkDeletion(ctx, now)
		}
		if err == nil && polls >= stalledPolls { // nova ignores another deletion while the VM has the task of the first
			reset := object{"os-resetState": object{"state": "error"}}
			polls = 0
			err = cmp.Or(c.post(ctx, nova, s.path("action"), reset, nil), c.remove(ctx, nova, s.path()))
		}
		return false, err
	}))
}

// checkDeletion returns an error if the last deletion of a VM has failed. The VM's state does not show that: an action
// that the deletion has interrupted, such as a resize, also fails the VM and clears its task.
func (c *client) checkDeletion(ctx context.Context, s *server) error {
	actions, err := c.actions(ctx, s)
	i := slices.IndexFunc(actions, func(a instanceAction) bool { return a.Action == "delete" })
	if err != nil || i >= 0 && actions[i].Message == "" {
		return err
	}
	return c.failure(ctx, s, "it still exists")
}

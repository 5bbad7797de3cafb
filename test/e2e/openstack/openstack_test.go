package openstack

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"roost/appliance/lab"
	"roost/test/e2e"
)

// Figures that a host with OpenStack's control plane must reach at native speed on an idle computer. They are
// reported, not demanded: the computer is rarely idle.
const (
	apisBackTarget  = "target 25 s"
	openstackTarget = "target 1536 MiB"
)

// TestOpenStack brings the control plane of OpenStack up in a container, from its site file alone, and checks it with
// the stock client and a browser. No virtual machine starts: there is no compute host.
func TestOpenStack(t *testing.T) {
	s := start(t, "openstack/controller")
	s.Build("1", "openstack-controller")
	s.MakeSingle(lab.Spec{}, "--personality", "controller", "--openstack")
	s.BringUp("openstack-controller")
	s.Step("measure it", s.measureOpenStack)
	s.Step("the operator makes a project, a flavor, a network and an image", s.useOpenStack)
	s.Step("readers only read", s.judgeRights)
	s.Step("the operator makes a network in a browser", s.openDashboard)
	s.Step("what the configuration declares is in the cloud, and changes with it", s.declareCloud)
	s.Step("a volume has no storage, and cinder reports it", s.refuseVolume)
	s.Step("a service that does not answer is an alarm", s.BreakUnit("openstack-glance.service", "openstack-silent"))
	s.Step("all is back after a power cut", s.restartOpenStack)
}

func (s *site) measureOpenStack(ctx context.Context) error {
	took, err := s.TimeToReady(ctx, "openstack-controller")
	if err != nil {
		return err
	}
	s.Figure("roostd start to the whole control plane, from nothing", took.String())
	used, err := s.HostMemory(ctx)
	if err != nil {
		return err
	}
	s.Figure("memory of the host with OpenStack, proportional ("+openstackTarget+" without the host)",
		fmt.Sprintf("%d MiB", used))
	return nil
}

// openstack runs the stock client of the image, with access that the operator got through roost, and reads what it
// answers into to, which may be nil.
func (s *site) openstack(ctx context.Context, to any, args ...string) error {
	if to != nil {
		args = append(args, "-f", "json")
	}
	out, err := s.openstackText(ctx, args...)
	if err == nil && to != nil {
		err = json.Unmarshal([]byte(out), to)
	}
	return err
}

// openstackText is the same for what is no record.
func (s *site) openstackText(ctx context.Context, args ...string) (string, error) {
	if _, err := os.Stat(s.Path("cloud")); err != nil {
		if err := s.Roost(ctx, "openstack", "credentials", s.Path("cloud")); err != nil {
			return "", err
		}
		for _, name := range []string{"clouds.yaml", "ca.crt"} {
			b, err := os.ReadFile(s.Path("cloud", name))
			if err != nil {
				return "", err
			}
			text := strings.ReplaceAll(string(b), s.Path("cloud", "ca.crt"), e2e.ClientDir+"/ca.crt")
			if err := s.Upload(ctx, name, text); err != nil {
				return "", err
			}
		}
	}
	cmd, err := s.Controller.Command(ctx, "sh", "-ec",
		"cd "+e2e.ClientDir+"; OS_CLOUD="+e2e.SiteName+` exec openstack "$@"`,
		"openstack")
	if err != nil {
		return "", err
	}
	cmd.Args = append(cmd.Args, args...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	s.Progress("openstack " + strings.Join(args, " "))
	if err != nil {
		return "", fmt.Errorf("openstack %s: %w: %s%s", strings.Join(args, " "), err, out, stderr.String())
	}
	return string(out), nil
}

func (s *site) useOpenStack(ctx context.Context) error {
	var services []struct{ Name, Type string }
	if err := s.openstack(ctx, &services, "service", "list"); err != nil {
		return err
	}
	kinds := map[string]bool{}
	for _, s := range services {
		kinds[s.Type] = true
	}
	for _, kind := range []string{"identity", "placement", "image", "compute", "network"} {
		if !kinds[kind] {
			return fmt.Errorf("the catalogue has no %s: %v", kind, services)
		}
	}
	if _, err := s.Exec(ctx, s.Controller, "head -c 5000000 /dev/urandom >/run/judge/image"); err != nil {
		return err
	}
	for _, args := range [][]string{
		{"project", "create", "judge"},
		{"flavor", "create", "judge", "--ram", "256", "--disk", "1", "--vcpus", "1"},
		{"network", "create", "judge"},
		{"subnet", "create", "judge", "--network", "judge", "--subnet-range", "192.168.7.0/24"},
		{
			"image", "create", "judge", "--disk-format", "raw", "--container-format", "bare", "--file",
			"/run/judge/image",
		},
	} {
		if err := s.openstack(ctx, nil, args...); err != nil {
			return err
		}
	}
	return s.checkOpenStack(ctx)
}

// checkOpenStack demands what the operator made.
func (s *site) checkOpenStack(ctx context.Context) error {
	var image struct {
		Status   string `json:"status"`
		Size     int    `json:"size"`
		Checksum string `json:"checksum"`
	}
	if err := s.openstack(ctx, &image, "image", "show", "judge"); err != nil {
		return err
	}
	if image.Status != "active" || image.Size != 5000000 {
		return fmt.Errorf("the image is %+v", image)
	}
	for _, noun := range []string{"project", "flavor", "network", "subnet"} {
		if err := s.openstack(ctx, nil, noun, "show", "judge"); err != nil {
			return err
		}
	}
	return nil
}

// restartOpenStack pulls the plug and demands all back.
func (s *site) restartOpenStack(ctx context.Context) error {
	if err := s.Controller.PowerOff(); err != nil {
		return err
	}
	start, err := s.PowerOnComponents(ctx, "openstack-controller")
	if err != nil {
		return err
	}
	// Every API has answered when the bring-up gets to the workers.
	answered, err := s.Number(ctx, `journalctl --boot --unit roostd.service --output short-unix --grep 'component=openstack-controller step=workers' | awk '{print int($1*1000); exit}'`)
	if err != nil {
		return err
	}
	s.Figure("power on to all APIs back ("+apisBackTarget+")", time.UnixMilli(int64(answered)).Sub(start).Round(
		100*time.Millisecond).String())
	s.Figure("power on to the whole control plane ready again", e2e.Since(start))
	if err := s.forgetCloud(); err != nil {
		return err
	}
	return s.checkOpenStack(ctx)
}

// forgetCloud has the stock client be given access again: what the container had of it went with its power.
func (s *site) forgetCloud() error { return os.RemoveAll(s.Path("cloud")) }

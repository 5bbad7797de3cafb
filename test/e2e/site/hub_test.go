package site

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// TestHub has a site of two containers whose only way to its hub is an HTTP proxy.
func TestHub(t *testing.T) {
	s := start(t, "hub/proxy")
	s.BuildEdge("2")
	s.Build("uplink", "edge-uplink")
	s.MakeSite(e2e.Containers("1")[:2])
	s.InstallPair()
	s.Step("the site gets a proxy", func(ctx context.Context) error {
		if err := (&servers{site: s}).start(ctx); err != nil {
			return err
		}
		return s.ChangeSite(ctx, func(c *spec.SiteConfig) {
			c.Proxy = &spec.Proxy{URL: "http://" + lab.Gateway + ":3128", Username: "roost", Password: proxyPassword}
		})
	})
	s.Step("the site joins a hub", func(ctx context.Context) error { return s.JoinHub(ctx, outsideAddress) })
	s.Step("a campaign updates it", s.goodCampaign)
	s.Step("the next release cuts the uplink",
		s.badCampaign("uplink", "3.5.0", "hub:link", "worker-0", "controller-0"))
}

// TestHubWithVM has a site of one virtual machine, and a release that hangs before it can report anything.
func TestHubWithVM(t *testing.T) {
	s := start(t, "hub/vm")
	s.Virtual = true
	s.BuildEdge("2", "hang")
	s.MakeSingle(lab.Spec{})
	s.Step("install the controller", s.InstallController)
	s.Step("the site joins a hub", func(ctx context.Context) error { return s.JoinHub(ctx, lab.Gateway) })
	s.Step("a campaign updates it", s.goodCampaign)
	s.Step("the next release hangs", s.badCampaign("hang", "5.0.0", "canary", "controller-0"))
	s.Step("it has hung in each way", func(context.Context) error {
		log, err := os.ReadFile(s.Controller.ConsoleLog())
		if !regexp.MustCompile(`(?s)blocked boot.*emergency mode.*end Kernel panic`).Match(log) {
			return errors.Join(errors.New("the console does not show all three hangs"), err)
		}
		return nil
	})
}

func (s *site) pushToHub(ctx context.Context, n string) error {
	s.AllowIdle(20 * time.Minute) // no host changes while a delta is made and applied, or a release hangs
	return s.Roost(ctx, "fleet", "release", "push", s.Depot(n), "--release", s.Digest(n))
}

func (s *site) goodCampaign(ctx context.Context) error {
	if err := s.pushToHub(ctx, "1"); err != nil {
		return err
	}
	if err := s.pushToHub(ctx, "2"); err != nil {
		return err
	}
	// An alarm from a restart remains for a minute after its cause, and must have cleared when the soak ends.
	return s.Roost(ctx, "campaign", "start", "2.0.0", "--soak", "2m", "--wait")
}

// badCampaign returns the step in which a campaign stops by itself, and the hosts return to release 2.
func (s *site) badCampaign(n, version, cause string, hosts ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := s.pushToHub(ctx, n); err != nil {
			return err
		}
		var c api.Campaign
		ended := s.Roost(ctx, "campaign", "start", version, "--wait")
		if err := s.Query(ctx, &c, "campaign", "status"); err != nil || c.State != api.Stopped ||
			!strings.Contains(c.Reason, cause) {
			return errors.Join(fmt.Errorf("the campaign is %s: %s", c.State, c.Reason), ended, err)
		}
		for _, host := range hosts {
			if _, err := s.AwaitHost(ctx, host, s.Runs("2")); err != nil {
				return err
			}
		}
		return s.Roost(ctx, "campaign", "abort", c.ID)
	}
}

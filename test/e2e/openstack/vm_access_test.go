package openstack

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/chromedp/chromedp"

	"roost/appliance/api"
)

// asContractor returns the arguments of a command of dan, who has single VMs.
func (s *site) asContractor(line string) []string {
	return append([]string{"--site", s.Path("dan.json")}, words(line)...)
}

// useOneVM gives a contractor the VM web, and ends their access while they have its screen open.
func (s *site) useOneVM(ctx context.Context) error {
	if err := s.Roost(ctx, "operator", "add", "dan", "--vm", "web", "--file", s.Path("dan.json")); err != nil {
		return err
	}
	var own api.VMs
	err := s.Query(ctx, &own, s.asContractor("vm list")...)
	if err != nil || len(own.Items) != 1 || own.Items[0].Name != "web" {
		return errors.Join(err, fmt.Errorf("the contractor lists %+v", own))
	}
	for _, line := range []string{"vm start web", "vm console web --log"} {
		if err := s.Roost(ctx, s.asContractor(line)...); err != nil {
			return err
		}
	}
	for line, want := range map[string]string{
		"vm stop till": "not one of your VMs", "vm stop nothing": "not one of your VMs",
		"vm snapshot web second":                           "single VMs",
		"ceph access " + s.Path("access", "dan"):           "single VMs",
		"openstack credentials " + s.Path("access", "dan"): "single VMs",
	} {
		if err := s.Refused(ctx, []string{want}, s.asContractor(line)...); err != nil {
			return err
		}
	}
	if err := s.endAccessAtScreen(ctx); err != nil {
		return err
	}
	return s.Refused(ctx, []string{"your access ended"}, s.asContractor("vm list")...)
}

func (s *site) endAccessAtScreen(ctx context.Context) error {
	var out strings.Builder
	cmd := s.Command(ctx, s.asContractor("vm console web")...)
	cmd.Stdout = &out
	if err := s.Run(cmd); err != nil {
		return err
	}
	link, _, _ := strings.Cut(out.String(), "\n")
	var until time.Time
	setEnd := func(ctx context.Context) error {
		until = time.Now().Add(30 * time.Second).Truncate(time.Second)
		return s.Roost(ctx, "operator", "add", "dan", "--until", until.Format(time.RFC3339))
	}
	checkTime := func(context.Context) error {
		if time.Now().Before(until) {
			return fmt.Errorf("the screen has closed before the end date %s", until)
		}
		return nil
	}
	return s.Browse(ctx, "vm", // this profile trusts the site
		chromedp.Navigate(link), chromedp.Click("button.main"), chromedp.WaitVisible(connected),
		s.photograph("contractor"), outside(setEnd), chromedp.WaitNotPresent(connected), outside(checkTime))
}

// refuseRestoredVM checks that access to till does not include its restored copy.
func (s *site) refuseRestoredVM(ctx context.Context, restored string) error {
	if err := s.Roost(ctx, "operator", "add", "dan", "--vm", "till", "--until", "never"); err != nil {
		return err
	}
	if err := s.Roost(ctx, s.asContractor("vm show till")...); err != nil {
		return err
	}
	return s.Refused(ctx, []string{"not one of your VMs"}, s.asContractor("vm show "+restored)...)
}

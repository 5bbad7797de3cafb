package ceph

import (
	"context"
	"errors"

	"roost/appliance/api"
)

// verifyVolume runs the check of a volume while Ceph serves no I/O, and then while it does.
func (s *site) verifyVolume(ctx context.Context) (err error) {
	for _, c := range []struct {
		script string
		want   api.CheckStatus
	}{{"ceph osd pause", api.CheckFailed}, {"ceph osd unpause", api.CheckPassed}} {
		if err == nil {
			err = s.Script(ctx, s.Controller, c.script)
		}
		_, failed := s.Verify(ctx, map[string]api.CheckStatus{"controller-0 volume": c.want})
		err = errors.Join(err, failed)
	}
	if err != nil {
		return err
	}
	return s.Script(ctx, s.Controller, "! rbd ls volumes | grep roost-verify")
}

func (s *site) drillOnlyHost(ctx context.Context) error {
	err := s.Refused(ctx, []string{"only controller", "--force"}, "site", "verify", "--drill", "controller-0", "--yes")
	_, failed := s.Verify(ctx, map[string]api.CheckStatus{
		"controller-0 drill-watchdog": api.CheckPassed, "controller-0 drill-boot": api.CheckPassed,
		"controller-0 drill-fence": api.CheckSkipped,
	}, "--drill", "controller-0", "--yes", "--force")
	return errors.Join(err, failed)
}

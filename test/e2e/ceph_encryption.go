package e2e

import (
	"context"
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
)

// CheckCephEncryption waits until the site reports that Ceph requires encryption, and confirms that with the first OSD
// and with the addresses of the daemons.
func (s *Site) CheckCephEncryption(ctx context.Context) error {
	if err := s.Poll(ctx, 3*time.Second, func() error {
		status, err := s.SiteStatus(ctx)
		if err != nil {
			return err
		}
		requires := func(service api.Service) bool { return service.Encryption.Required }
		if !slices.ContainsFunc(status.Services, requires) {
			return fmt.Errorf("no service requires encryption: %+v", status.Services)
		}
		return nil
	}); err != nil {
		return err
	}
	return s.Script(ctx, s.Controller, `
		ceph daemon /run/ceph/ceph-osd.0.asok config get ms_service_mode | grep -q '"secure"'
		ceph report 2>/dev/null >/run/ceph-report
		python3 -c 'import json; r = json.load(open("/run/ceph-report")); assert "\"v1\"" not in json.dumps([
			[o[k] for o in r["osdmap"]["osds"] for k in o if k.endswith("_addrs")], r["fsmap"]]), "a daemon has msgr1"'`)
}

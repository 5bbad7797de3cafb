package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/component/access"
	"roost/appliance/component/volume/health"
	"roost/appliance/linux"
)

// Unit runs a repair outside the daemon's sandbox (recipes/parts/volumes.yaml).
const Unit = "volume-repair.service"

// Agent runs the repairs of a host. All fields are required.
type Agent struct {
	Site    poll.Site
	Files   health.Files
	Ceph    func(context.Context) (*api.Credentials, error) // fetches this host's keys
	RunUnit func(ctx context.Context, unit string) error    // starts a unit unless it is running, and waits for it
}

// Run works until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	var wanted, result atomic.Pointer[api.VolumeRepair]
	changed := make(chan struct{}, 1)
	loop := &poll.Loop[*api.VolumeRepair, orders]{Site: a.Site, Topic: Topic, Status: result.Load}
	loop.Apply = func(o orders) {
		for _, f := range a.Files.Faults(time.Now()) {
			if f.Time.Before(o.Repaired[f.Volume]) {
				a.Files.Clear(f.Volume, f.Kind)
			}
		}
		wanted.Store(o.Repair)
		if len(changed) == 0 {
			changed <- struct{}{}
		}
	}
	var polling sync.WaitGroup
	defer polling.Wait()
	polling.Go(func() { loop.Run(ctx) })
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
		if want := wanted.Load(); want == nil {
			result.Store(nil)
		} else if !want.Is(result.Load()) {
			result.Store(a.repair(ctx, *want))
			loop.Wake()
		}
	}
}

// repair returns the result of a repair, which an earlier daemon may have started.
func (a *Agent) repair(ctx context.Context, want api.VolumeRepair) *api.VolumeRepair {
	have, err := a.Files.Repair()
	if !have.Is(&want) {
		err = a.prepare(ctx, want)
	}
	if err == nil {
		err = a.RunUnit(ctx, Unit) // it does not repeat a repair that has ended
	}
	if ctx.Err() != nil {
		return nil
	}
	_ = os.Remove(a.Files.Path(health.KeyringFile)) // only root can read it
	have, _ = a.Files.Repair()
	if have.Is(&want) && have.State != api.Running {
		return &have.VolumeRepair
	}
	err = cmp.Or(err, fmt.Errorf("it was interrupted; see roost host logs %s --unit %s", want.HostName, Unit))
	want.State = api.Failed
	want.Error = err.Error()
	return &want
}

func (a *Agent) prepare(ctx context.Context, want api.VolumeRepair) error {
	issued, err := a.Ceph(ctx)
	if err != nil {
		return err
	}
	user := "kubernetes"
	if isOfService(want.Volume) {
		user = "services"
	}
	key := issued.Secrets["client."+user]
	if key == nil {
		return errors.New("the site has no such pool for volumes")
	}
	user += string(issued.Secrets[access.CephUserSuffix])
	config := fmt.Appendf(nil, "[global]\nfsid = %s\nmon_host = %s\n", issued.Secrets["fsid"], issued.Address)
	return errors.Join(linux.Replace(a.Files.Path(health.ConfigFile), config, 0o600),
		linux.Replace(a.Files.Path(health.KeyringFile), fmt.Appendf(nil, "[client.%s]\nkey = %s\n", user, key), 0o600),
		a.Files.SetRepair(health.Repair{VolumeRepair: want, User: user}))
}

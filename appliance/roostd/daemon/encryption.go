package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"path/filepath"

	"roost/appliance/api"
	"roost/appliance/control"
	"roost/appliance/linux"
	"roost/appliance/manager/config"
	"roost/appliance/manager/host"
	"roost/appliance/manager/host/encryption"
	"roost/appliance/manager/software"
	"roost/appliance/setup"
	"roost/appliance/spec"
	"roost/images"
	"roost/updater/luks"
)

const conversionUnit = "roost-encrypt.service"

// protectDisks adds the parts that encrypt and erase the disks to a host's agent, and returns their loops. A container
// has no state partition.
func (d *daemon) protectDisks(
	agent *host.Agent, p *parts, addons *software.AddonAgent,
) (loops []func(context.Context) error, err error) {
	if d.boot.State == "" {
		return nil, nil
	}
	a := agent.Identity.Assignment
	e := &encryption.Agent{
		Volume: luks.Volume{Device: d.boot.State}, Files: d.state, Machine: encryption.ReadMachine(d.machine, d.boot),
		Name: a.Name, Root: a.Root, Running: p.engine.Signers, Failure: d.boot.ConvertError,
		Store: p.site.StoreRecoveryKeys, Convert: d.startConversion, Log: d.log,
		Fallback: func() []*images.Signers { return p.engine.FallbackSigners(d.boot.RootHash) },
		Settled: func() bool {
			return !p.engine.Status().Phase.Busy() && addons.Decided() && !p.engine.LoaderPending()
		},
		Settings: func() (encryption.Settings, error) {
			c, err := config.Committed(d.state.Read)
			if c == nil {
				return encryption.Settings{}, errors.Join(errors.New("this host has no usable configuration"), err)
			}
			return recoverySettings(d.root, a, c)
		},
	}
	e.Machine.Boot = d.bootID
	e.Machine.Recovered = d.boot.Sealed != ""
	if err := e.Load(); err != nil {
		return nil, err
	}
	p.engine.Encryption = e
	p.engine.BeforeFirmwareChange = e.Bridge
	resets := &host.Resets{Files: d.state, Log: d.log, Erase: func(ctx context.Context) error {
		if err := d.requestErasure(); err != nil {
			return err
		}
		return p.host.Restart(ctx)
	}}
	resets.Load()
	agent.Parts = append(agent.Parts, e, resets)
	agent.Forgotten = resets.Forgotten
	return append(loops, e.Run, resets.Run), nil
}

// recoverySettings returns the settings with which a sealed host reaches its site and its hub.
func recoverySettings(root string, a *api.Assignment, c *spec.Config) (encryption.Settings, error) {
	s := setup.Settings{Schema: 1, Site: a.Site, Root: a.Root, Controllers: a.Controllers, Config: *setup.NetworkOf(c)}
	var found bool
	s.Charter, found = control.Charter(root)
	if !found && a.Fleet != nil {
		s.Charter = a.Fleet.Documents.Charter
	}
	if s.Charter == nil { // only the hub needs it
		s.Config.Proxy = nil
	}
	withCredentials, err := json.Marshal(s)
	if err != nil {
		return encryption.Settings{}, err
	}
	s.Config = *withoutCredentials(&s.Config)
	public, err := json.Marshal(s)
	return encryption.Settings{Public: public, WithCredentials: withCredentials}, err
}

// withoutCredentials returns a copy of c without secrets, and without the settings that need one. An attempt with half
// of the credentials could close the port, or lock the account.
func withoutCredentials(c *spec.Config) *spec.Config {
	out := c.Public()
	if out.Proxy != nil {
		proxy := *out.Proxy
		proxy.Username = ""
		out.Proxy = &proxy
	}
	if out.Network != nil {
		network := *out.Network
		network.Ethernets = maps.Clone(network.Ethernets)
		for name, e := range network.Ethernets {
			e.Auth = nil
			network.Ethernets[name] = e
		}
		out.Network = &network
	}
	return out
}

// encryptsOSDs reports whether new OSDs are encrypted even if their entries do not request it.
func (d *daemon) encryptsOSDs() bool {
	c, _ := config.Committed(d.state.Read) // its agent reports the error
	return d.boot.State != "" && c != nil && c.EncryptsDisks() && linux.Exists(filepath.Join(d.root, luks.Mapped))
}

func (d *daemon) startConversion(ctx context.Context) error {
	state, err := d.machine.UnitState(ctx, conversionUnit)
	if err != nil || state != "inactive" && state != "failed" {
		return err
	}
	if err := d.machine.StartUnit(ctx, conversionUnit); err != nil || state != "failed" {
		return err
	}
	return errors.New("cannot encrypt the state partition; see the logs of " + conversionUnit)
}

// Encrypt encrypts the remaining data of a state partition whose conversion has begun.
func Encrypt(ctx context.Context) error {
	boot, err := linux.Machine{Root: "/"}.Boot()
	if err != nil {
		return err
	}
	v := luks.Volume{Device: boot.State}
	h, err := v.Header(ctx)
	if err == nil && h.Converting {
		err = v.Convert(ctx)
	}
	if ctx.Err() != nil { // the next boot continues
		return nil
	}
	return err
}

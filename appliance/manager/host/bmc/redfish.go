package bmc

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"slices"

	"roost/appliance/api"
)

const serviceRoot = "/redfish/v1/"

// redfishDevice is one computer system of a Redfish service (DMTF DSP0266).
type redfishDevice struct {
	client    *redfishClient
	transport *transport
	system    *resource // the system as last read
	shared    bool      // the service has other systems that can boot
	verify    func(identity) error
}

func identityOf(system *resource) identity { return newIdentity(system.UUID, system.SerialNumber) }

func openRedfish(ctx context.Context, dialer *net.Dialer, t *target) (_ device, _ identity, err error) {
	d := &redfishDevice{transport: newTransport(dialer, t.bmc), verify: t.verify}
	d.client = &redfishClient{transport: d.transport, address: t.bmc.Address}
	if t.bmc.Certificate == "" { // a web server at a mistyped address must not get the password
		_, err = d.client.get(ctx, serviceRoot)
	}
	if err == nil {
		d.client.user = t.bmc.User
		d.client.password = t.password
		err = d.findSystem(ctx)
	}
	if err != nil {
		d.close()
		return nil, identity{}, err
	}
	t.bmc.Certificate = *d.transport.pin.Load()
	return d, identityOf(d.system), nil
}

// findSystem selects the host among the systems of the service. It must read all, to rule out a second match.
func (d *redfishDevice) findSystem(ctx context.Context) (err error) {
	get := func(path string) *resource {
		r := &resource{}
		if err == nil {
			r, err = d.client.get(ctx, path)
		}
		return r
	}
	mismatch := errors.New("the BMC lists no system")
	for system := range members(get(serviceRoot+"Systems"), get) {
		switch other := d.verify(identityOf(system)); {
		case other != nil:
			mismatch = other
			d.shared = d.shared || system.Boot != bootOverride{}
		case d.system != nil:
			return failure(api.BMCWrongMachine, "the BMC has several systems with the identity of this host")
		default:
			d.system = system
		}
	}
	if d.system == nil {
		return cmp.Or(err, mismatch)
	}
	return err
}

func (d *redfishDevice) close() { d.transport.base.CloseIdleConnections() }

// refresh reads the system again.
func (d *redfishDevice) refresh(ctx context.Context) error {
	system, err := d.client.get(ctx, d.system.Path)
	if err == nil {
		err = d.verify(identityOf(system))
	}
	if err == nil {
		d.system = system
	}
	return err
}

func (d *redfishDevice) power(ctx context.Context) (api.Power, error) {
	if err := d.refresh(ctx); err != nil {
		return "", err
	}
	return map[string]api.Power{"On": api.PowerOn, "Off": api.PowerOff}[d.system.PowerState], nil
}

func (d *redfishDevice) setPower(ctx context.Context, want api.Power) error {
	reset := d.system.Actions.Reset
	kind := "On"
	switch {
	case reset.Target == "":
		return errors.New("the BMC offers no power control")
	case want == api.PowerOff:
		kind = "ForceOff"
	case !slices.Contains(reset.Allowed, kind) && slices.Contains(reset.Allowed, "ForceOn"):
		kind = "ForceOn"
	}
	return d.client.send(ctx, http.MethodPost, reset.Target, d.system.ETag, map[string]string{"ResetType": kind})
}

type bootOverride struct {
	Enabled string `json:"BootSourceOverrideEnabled,omitempty"`
	Target  string `json:"BootSourceOverrideTarget,omitempty"`
	Mode    string `json:"BootSourceOverrideMode,omitempty"`
}

func (b bootOverride) isNetwork() bool {
	return b.Enabled == "Once" && b.Target == "Pxe" && b.Mode != "Legacy"
}

// bootFromNetwork tries the system and its settings resource, because many BMCs accept the override in only one. Like
// sushy, it prefers the settings if they have the property.
func (d *redfishDevice) bootFromNetwork(ctx context.Context) error {
	if err := d.refresh(ctx); err != nil {
		return err
	}
	candidates := []*resource{d.system}
	if path := d.system.Settings.SettingsObject.Path; path != "" {
		settings, _ := d.client.get(ctx, path) // it need not exist while nothing is pending
		settings.Path = path
		candidates = append(candidates, settings)
		if settings.Boot.Target != "" {
			slices.Reverse(candidates)
		}
	}
	var problems []error
	for _, r := range candidates {
		err := d.overrideBoot(ctx, r)
		if stateOf(err) != api.BMCUnreachable {
			return err
		}
		problems = append(problems, err)
	}
	if len(candidates) == 1 && d.system.Boot == (bootOverride{}) { // a power-off would not help
		return errors.New("the BMC offers no boot override")
	}
	return errors.Join(problems...)
}

func (d *redfishDevice) overrideBoot(ctx context.Context, r *resource) error {
	patch := func(b bootOverride) error {
		return d.client.send(ctx, http.MethodPatch, r.Path, r.ETag, map[string]any{"Boot": b})
	}
	want := bootOverride{Enabled: "Once", Target: "Pxe"}
	if cmp.Or(r.Boot.Mode, d.system.Boot.Mode) == "Legacy" { // the property may be absent or read-only otherwise
		want.Mode = "UEFI"
	}
	if err := patch(want); err != nil {
		return err
	}
	written, _ := d.client.get(ctx, r.Path) // settings that were applied at once may be gone
	if err := d.refresh(ctx); err != nil || written.Boot.isNetwork() || d.system.Boot.isNetwork() {
		return err
	}
	if written.Boot.Target == want.Target { // kept in part, such as for every boot
		r = written
		return errors.Join(errBootIgnored, patch(bootOverride{Enabled: "Disabled", Target: "None"}))
	}
	return errBootIgnored
}

package bmc

import (
	"context"
	"errors"
	"iter"
	"net"
	"net/http"

	"github.com/stmcginnis/gofish"
	"github.com/stmcginnis/gofish/schemas"

	"roost/appliance/api"
)

// redfishDevice is one computer system of a Redfish service (DMTF DSP0266).
type redfishDevice struct {
	client    *gofish.APIClient
	transport *transport
	system    *schemas.ComputerSystem // as last read
	verify    func(identity) error
}

func identityOf(s *schemas.ComputerSystem) identity { return newIdentity(s.UUID, s.SerialNumber) }

func openRedfish(ctx context.Context, dialer *net.Dialer, t *target) (device, identity, error) {
	d := &redfishDevice{transport: newTransport(dialer, t.bmc), verify: t.verify}
	var err error
	d.client, err = gofish.ConnectContext(ctx, gofish.ClientConfig{
		Endpoint: t.bmc.Address, Username: t.bmc.User, Password: t.password, BasicAuth: true, ReuseConnections: true,
		HTTPClient: &http.Client{Transport: d.transport, Timeout: requestTimeout},
	})
	if err == nil {
		err = d.findSystem()
	}
	if err != nil {
		d.close()
		return nil, identity{}, err
	}
	t.bmc.Certificate = *d.transport.pin.Load()
	return d, identityOf(d.system), nil
}

// findSystem selects the host among the systems of the service.
func (d *redfishDevice) findSystem() error {
	mismatch := errors.New("the BMC lists no system")
	for system, err := range members[schemas.ComputerSystem](d.client, "/redfish/v1/Systems") {
		switch {
		case err != nil:
			return err
		case d.verify(identityOf(system)) != nil:
			mismatch = d.verify(identityOf(system))
		case d.system != nil:
			return failure(api.BMCWrongMachine, "the BMC has several systems with the identity of this host")
		default:
			d.system = system
		}
	}
	if d.system == nil {
		return mismatch
	}
	return nil
}

// members reads a collection. Unlike gofish's own functions, it stops at the first error and preserves its type, and
// it ends if the pages form a loop.
func members[T any, P schemas.GenericSchemaObjectPointer[T]](c schemas.Client, link string) iter.Seq2[*T, error] {
	return func(yield func(*T, error) bool) {
		for left := maxRecords; link != "" && left > 0; left -= 10 {
			page, err := schemas.GetResourceCollection[T, P](c, link)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, member := range page.Members {
				if left--; member == nil || left < 0 {
					continue
				}
				if member.GetID() == "" { // only a link
					member, err = schemas.GetObject[T, P](c, member.GetODataID())
				}
				if !yield(member, err) || err != nil {
					return
				}
			}
			link = page.MembersNextLink
		}
	}
}

func (d *redfishDevice) close() { d.transport.base.CloseIdleConnections() }

// refresh reads the system again, and binds it to ctx.
func (d *redfishDevice) refresh(ctx context.Context) error {
	system, err := schemas.GetObject[schemas.ComputerSystem](d.client.WithContext(ctx), d.system.ODataID)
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
	return map[schemas.PowerState]api.Power{"On": api.PowerOn, "Off": api.PowerOff}[d.system.PowerState], nil
}

func (d *redfishDevice) setPower(ctx context.Context, want api.Power) error {
	d.system.SetClient(d.client.WithContext(ctx))
	_, err := d.system.Reset(map[api.Power]schemas.ResetType{api.PowerOn: "On", api.PowerOff: "ForceOff"}[want])
	return err
}

func (d *redfishDevice) bootFromNetwork(ctx context.Context) error {
	if err := d.refresh(ctx); err != nil {
		return err
	}
	want := &schemas.Boot{BootSourceOverrideEnabled: "Once", BootSourceOverrideTarget: "Pxe"}
	if d.system.Boot.BootSourceOverrideMode == "Legacy" { // the property may be absent or read-only otherwise
		want.BootSourceOverrideMode = "UEFI"
	}
	if err := d.system.SetBoot(want); err != nil {
		return err
	}
	if err := d.refresh(ctx); err != nil {
		return err
	}
	if got := d.system.Boot; got.BootSourceOverrideEnabled != "Once" || got.BootSourceOverrideTarget != "Pxe" ||
		got.BootSourceOverrideMode == "Legacy" {
		return errBootIgnored
	}
	return nil
}

package bmc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux/egress"
)

// Fences power hosts off one at a time, and try again after 30 s. A dead BMC delays the next host by requestTimeout,
// and a hung one by readTimeout.
const (
	requestTimeout = 10 * time.Second // timeout for a connection, a TLS handshake or an IPMI request
	readTimeout    = 25 * time.Second // timeout for a Redfish resource
	commandTimeout = time.Minute      // timeout for a Redfish command
)

// device is a connection to a BMC whose identity is verified.
type device interface {
	power(context.Context) (api.Power, error)
	setPower(context.Context, api.Power) error
	// bootFromNetwork selects PXE in UEFI mode for the next boot, and reads that back.
	bootFromNetwork(context.Context) error
	sensors(context.Context) ([]api.Sensor, error)
	// events returns the event log, oldest first.
	events(context.Context) ([]api.BMCEvent, error)
	close()
}

var errBootIgnored = errors.New("the BMC did not keep the setting for one UEFI boot from the network")

// stateError is an error that an operator must correct.
type stateError struct {
	state api.State
	text  string
}

func (e *stateError) Error() string { return e.text }

func failure(state api.State, format string, args ...any) error {
	return &stateError{state, fmt.Sprintf(format, args...)}
}

func stateOf(err error) api.State {
	if e, ok := errors.AsType[*stateError](err); ok {
		return e.state
	} else if hasStatus(err, http.StatusUnauthorized, http.StatusForbidden) {
		return api.BMCDenied
	} else if err != nil {
		return api.BMCUnreachable
	}
	return api.BMCOK
}

// describe returns the text of an error, which may quote a BMC, in a form that can be stored and shown.
func describe(err error) string {
	if err == nil {
		return ""
	}
	if e, ok := errors.AsType[*net.OpError](err); ok { // without the source port, which differs each time
		err = fmt.Errorf("cannot reach the BMC: %w", e.Err)
	}
	return api.Sanitize(strings.ReplaceAll(err.Error(), "\n", "; "), 300)
}

// connect logs in and verifies the identity. It completes t.bmc with what a new record does not have yet.
func (m *Manager) connect(ctx context.Context, t *target) (device, error) {
	dialer := egress.Guard{Allow: m.config.Allow, Timeout: requestTimeout}.Dialer()
	open := openRedfish
	if strings.HasPrefix(t.bmc.Address, "ipmi://") {
		open = openIPMI
	}
	d, id, err := open(ctx, dialer, t)
	if err == nil && t.bmc.ID == "" {
		t.bmc.UUID = id.uuid
		t.bmc.Serial = id.serial
	}
	return d, err
}

// probe connects, and reads the power state. The caller closes the device unless there is an error.
func (m *Manager) probe(ctx context.Context, t *target) (device, api.Power, error) {
	d, err := m.connect(ctx, t)
	if err != nil {
		return nil, "", err
	}
	power, err := d.power(ctx)
	if err != nil {
		d.close()
	}
	return d, power, err
}

// endpoints returns the addresses to try for an operator's input. Its error does not quote that, because a URL may
// contain a password.
func endpoints(address string) (out []string, err error) {
	candidates := []string{address}
	if !strings.Contains(address, "://") {
		if ip, err := netip.ParseAddr(address); err == nil && ip.Is6() {
			address = "[" + address + "]"
		}
		candidates = []string{"https://" + address, "ipmi://" + address}
	}
	invalid := errors.New("want an address of the form HOST, https://HOST[:PORT] or ipmi://HOST[:PORT]")
	for _, text := range candidates {
		u, err := url.Parse(text)
		if err != nil || u.Hostname() == "" || strings.TrimSuffix(text, "/") != u.Scheme+"://"+u.Host {
			return nil, invalid
		}
		standard := map[string]string{"https": "443", "ipmi": "623"}[u.Scheme]
		port := cmp.Or(u.Port(), standard)
		if _, err := strconv.ParseUint(port, 10, 16); err != nil || standard == "" || len(text) > 300 {
			return nil, invalid
		}
		out = append(out, u.Scheme+"://"+net.JoinHostPort(u.Hostname(), port))
	}
	return out, nil
}

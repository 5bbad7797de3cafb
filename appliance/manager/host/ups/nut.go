package ups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
)

const (
	cycleCommand = "shutdown.return"
	// The variables for the delays of that command.
	offDelayVariable = "ups.delay.shutdown"
	onDelayVariable  = "ups.delay.start"
	// minOffDelay is the shortest delay that suffices if the UPS does not accept offDelay.
	minOffDelay = 3 * time.Minute
)

// NUT is a controller's access to the UPS.
type NUT struct {
	Root    string // root directory; / outside of tests
	Host    string // name of this controller
	Machine component.Machine
	Dialer  *net.Dialer // connects to another NUT server

	address string    // address of the local upsd; a default outside of tests
	started time.Time // last start of the units
}

// Read returns the state of the UPS.
func (n *NUT) Read(ctx context.Context, c *spec.UPS) api.UPSStatus {
	var u api.UPSStatus
	err := n.connect(ctx, c, func(server *conn) error {
		variables, err := server.list("VAR")
		if err != nil {
			return err
		}
		commands, err := server.list("CMD")
		_, offered := commands[cycleCommand]
		u = statusOf(variables)
		u.CanCycle = offered && c.Server == "" && !shortensDelays(variables) // another server may run on that UPS
		return err
	})
	if err != nil {
		u = unknown(n.Host + ": " + explain(err))
	}
	u.Host = n.Host
	return u
}

// shortensDelays reports whether the driver is snmp-ups with an APC card. In NUT 2.8.1, it sets a third of each delay,
// and reports three times the card's value (drivers/apc-mib.c), so the power would be cut too early.
func shortensDelays(variables map[string]string) bool {
	return strings.HasPrefix(variables["driver.version.data"], "apcc MIB")
}

// explain translates the errors of RFC 9271 section 4.3.2 that a user can cause.
func explain(err error) string {
	if network := (*net.OpError)(nil); errors.As(err, &network) { // its text has a port that changes
		return "no connection to the NUT server: " + network.Err.Error()
	}
	var code refusal
	errors.As(err, &code)
	return cmp.Or(map[refusal]string{
		"DRIVER-NOT-CONNECTED": "the driver has not found the UPS",
		"DATA-STALE":           "the driver has lost the UPS",
		"UNKNOWN-UPS":          "the NUT server has no UPS of that name",
	}[code], err.Error())
}

// Cycle has the local driver's UPS switch its output off after offDelay, and on again when the mains are back. It
// returns nil only if the driver has confirmed that, and sends no command that would cut the power too early.
func (n *NUT) Cycle(ctx context.Context) error {
	err := n.connectLocal(ctx, func(server *conn) error {
		if err := server.logIn(localUser, n.password()); err != nil {
			return err
		}
		if err := setDelays(ctx, server); err != nil {
			return err
		}
		return server.execute(ctx, "INSTCMD "+server.ups+" "+cycleCommand)
	})
	if err != nil {
		return fmt.Errorf("cannot have the UPS cycle its output: %w", err)
	}
	return nil
}

// setDelays sets the delays that the UPS has, or accepts those that it cannot change if they suffice. NUT's defaults
// are 20 and 30 seconds. The onDelay comes first: a UPS whose onDelay ends before its offDelay may stay off.
func setDelays(ctx context.Context, server *conn) error {
	variables, err := server.list("VAR")
	if err != nil {
		return err
	}
	off, known := variables[offDelayVariable]
	if !known {
		return errors.New("it does not report its delay")
	}
	set := func(name string, delay time.Duration) error {
		if _, known := variables[name]; !known {
			return nil
		}
		return server.execute(ctx, fmt.Sprintf(`SET VAR %s %s "%.0f"`, server.ups, name, delay.Seconds()))
	}
	err = set(onDelayVariable, onDelay)
	if err == nil {
		err = set(offDelayVariable, offDelay)
	}
	seconds, _ := strconv.ParseFloat(off, 64)
	if err != nil && !(seconds >= minOffDelay.Seconds() && seconds <= offDelay.Seconds()) {
		return fmt.Errorf("its %s is %q, and cannot be set to 300: %w", offDelayVariable, off, err)
	}
	return nil
}

func (n *NUT) connect(ctx context.Context, c *spec.UPS, use func(*conn) error) error {
	if c.Server == "" {
		return n.connectLocal(ctx, use)
	}
	name, address := c.Remote()
	return connect(ctx, n.Dialer, address, name, use)
}

func (n *NUT) connectLocal(ctx context.Context, use func(*conn) error) error {
	return connect(ctx, &net.Dialer{}, n.localAddress(), localName, use)
}

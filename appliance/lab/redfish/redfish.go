// Package redfish simulates a BMC: a Redfish service (DMTF DSP0266) that really switches a machine, with the faults
// and quirks of real ones. The lab serves it for its machines, and tests on the loopback.
package redfish

import (
	"cmp"
	"context"
	"crypto/subtle"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/images/sleep"
)

// Machine is the machine that a BMC switches.
type Machine interface {
	Running() bool
	PowerOn(context.Context) error
	PowerOff() error
	// PrepareNetworkBoot makes the machine, which is off, boot from the network next.
	PrepareNetworkBoot() error
}

// Fault is a fault or a quirk of a BMC.
type Fault string

// The faults of a BMC.
const (
	Slow Fault = "slow" // each response takes three seconds
	Dead Fault = "dead" // the BMC never responds
	// The BMC is dead while the machine is off, unless it switched it off itself.
	DeadWithHost   Fault = "dead-with-host"
	NotReady       Fault = "not-ready"       // the BMC responds with 400, as iDRAC does after its start
	EarlyOff       Fault = "early-off"       // the BMC reports Off, then PoweringOff, and only then switches off
	AlwaysOff      Fault = "always-off"      // the BMC reports Off whatever the state
	Stuck          Fault = "stuck"           // the BMC accepts commands and ignores them
	OtherMachine   Fault = "other-machine"   // the BMC reports another UUID and serial number
	SwappedUUID    Fault = "swapped-uuid"    // the BMC reports the UUID in the other byte order
	NewCertificate Fault = "new-certificate" // the BMC has another certificate
	NewPassword    Fault = "new-password"    // the BMC refuses the password
	NoThermal      Fault = "no-thermal"      // the BMC has Sensors and PowerSubsystem instead of Thermal and Power
	NoSensors      Fault = "no-sensors"      // its sensors cannot be read
	Hot            Fault = "hot"             // the CPU is too hot
	FanFailed      Fault = "fan-failed"      // the fan has stopped
	SupplyFailed   Fault = "supply-failed"   // a power supply has failed
)

// Faults returns all faults.
func Faults() []Fault {
	return []Fault{
		Slow, Dead, DeadWithHost, NotReady, EarlyOff, AlwaysOff, Stuck, OtherMachine, SwappedUUID, NewCertificate,
		NewPassword, NoThermal, NoSensors, Hot, FanFailed, SupplyFailed,
	}
}

// User is the name of a BMC's only account.
const User = "admin"

// BMC is the HTTP handler of one machine's Redfish service. All fields are required.
type BMC struct {
	Machine      Machine
	UUID, Serial string
	Password     string
	Faults       func() []Fault // returns the current faults

	mu          sync.Mutex // guards the fields below
	faults      []Fault    // faults as of the current request
	boot        boot
	switchedOff bool     // the machine is off by this BMC's command
	transition  []string // power states to report before a delayed power-off
	log         []object
}

type boot struct{ BootSourceOverrideEnabled, BootSourceOverrideTarget, BootSourceOverrideMode string }

func (b *BMC) has(f Fault) bool { return slices.Contains(b.faults, f) }

// ServeHTTP implements [http.Handler].
func (b *BMC) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	faults := b.Faults()
	if slices.Contains(faults, Slow) && !sleep.For(r.Context(), 3*time.Second) {
		return
	}
	status, body := b.respond(r, faults)
	if status == 0 {
		sleep.For(r.Context(), time.Minute)
		panic(http.ErrAbortHandler)
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("OData-Version", "4.0")
	if status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Basic realm="BMC"`)
	}
	w.WriteHeader(status)
	if body != nil {
		json.NewEncoder(w).Encode(body) // the client is gone if this fails
	}
}

// respond returns the status 0 if the BMC is dead.
func (b *BMC) respond(r *http.Request, faults []Fault) (status int, body object) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.setFaults(faults)
	running := b.Machine.Running()
	b.switchedOff = b.switchedOff && !running
	path := strings.TrimSuffix(r.URL.Path, "/")
	user, password, _ := r.BasicAuth()
	known := user == User && subtle.ConstantTimeCompare([]byte(password), []byte(b.Password)) == 1
	switch {
	case b.has(Dead), b.has(DeadWithHost) && !running && !b.switchedOff:
		return 0, nil
	case b.has(NotReady):
		return problem(http.StatusBadRequest, "The BMC is not ready.")
	case path != "/redfish" && path != root && (!known || b.has(NewPassword)):
		return problem(http.StatusUnauthorized, "The user or the password is wrong.")
	case r.Method == http.MethodPost && path == resetAction:
		return b.reset(r)
	case r.Method == http.MethodPatch && path == system:
		return b.setBoot(r)
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		return problem(http.StatusMethodNotAllowed, "The method is not allowed.")
	case b.has(NoSensors) && strings.HasPrefix(path, chassis+"/"):
		return problem(http.StatusInternalServerError, "The sensors do not respond.")
	}
	body = b.resources()[path]
	if body == nil {
		return problem(http.StatusNotFound, "The resource does not exist.")
	}
	if path == system {
		body["PowerState"] = b.powerState()
	}
	return http.StatusOK, body
}

func problem(status int, text string) (int, object) {
	return status, object{"error": object{"code": "Base.1.0.GeneralError", "message": text}}
}

func (b *BMC) powerState() string {
	if len(b.transition) > 0 {
		state := b.transition[0]
		b.transition = b.transition[1:]
		if len(b.transition) == 0 {
			_ = b.powerOff() // the next reading shows a failure
		}
		return state
	}
	if b.Machine.Running() && !b.has(AlwaysOff) {
		return "On"
	}
	return "Off"
}

func (b *BMC) reset(r *http.Request) (int, object) {
	var request struct{ ResetType string }
	err := json.NewDecoder(http.MaxBytesReader(nil, r.Body, 4096)).Decode(&request)
	switch on := request.ResetType == "On"; {
	case err != nil, !on && request.ResetType != "ForceOff":
		return problem(http.StatusBadRequest, "ResetType must be On or ForceOff.")
	case b.has(Stuck):
	case on == b.Machine.Running(): // as iDRAC 9 does
		return problem(http.StatusConflict, "The system is already in this state.")
	case on:
		err = b.powerOn(context.WithoutCancel(r.Context()))
	case b.has(EarlyOff):
		b.transition = []string{"Off", "PoweringOff", "PoweringOff"}
	default:
		err = b.powerOff()
	}
	if err != nil {
		return problem(http.StatusInternalServerError, err.Error())
	}
	return http.StatusNoContent, nil
}

func (b *BMC) powerOff() error {
	b.switchedOff = true
	b.record("OK", "The system was powered off.")
	return b.Machine.PowerOff()
}

func (b *BMC) powerOn(ctx context.Context) error {
	if b.boot == (boot{"Once", "Pxe", "UEFI"}) {
		if err := b.Machine.PrepareNetworkBoot(); err != nil {
			return err
		}
	}
	b.boot = boot{}
	b.switchedOff = false
	b.record("OK", "The system was powered on.")
	return b.Machine.PowerOn(ctx)
}

func (b *BMC) override() boot { return cmp.Or(b.boot, boot{"Disabled", "None", "Legacy"}) }

func (b *BMC) setBoot(r *http.Request) (int, object) {
	request := struct{ Boot boot }{b.override()}
	if err := json.NewDecoder(http.MaxBytesReader(nil, r.Body, 4096)).Decode(&request); err != nil {
		return problem(http.StatusBadRequest, "The body is malformed.")
	}
	if !b.has(Stuck) {
		b.boot = request.Boot
	}
	return http.StatusNoContent, nil
}

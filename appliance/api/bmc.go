package api

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"roost/images"
)

// ErrPowerUntouched is wrapped by the error of a power action that certainly sent no power command.
var ErrPowerUntouched = errors.New("no power command was sent")

// States of a [BMC].
const (
	BMCOK             State = "ok"
	BMCUnreachable    State = "unreachable"
	BMCDenied         State = "denied"          // the BMC refuses the user or the password
	BMCNewCertificate State = "new-certificate" // its certificate is not the pinned one
	BMCWrongMachine   State = "wrong-machine"   // its UUID and serial number do not identify the host
	BMCInconsistent   State = "inconsistent"    // the BMC reports "off" while the host sends heartbeats
)

// Power is a power state or a power action.
type Power string

// Power states and actions. The zero Power is an unknown state, or a transition.
const (
	PowerOn    Power = "on"
	PowerOff   Power = "off"
	PowerReset Power = "reset" // off, then on
)

// BMC is the site's record of a host's baseboard management controller. It does not contain the password.
type BMC struct {
	Host    string `json:"host"`    // host ID
	ID      string `json:"id"`      // changes whenever the BMC is registered
	Address string `json:"address"` // https://HOST:PORT for Redfish, or ipmi://HOST:PORT
	User    string `json:"user"`    // user name

	Certificate images.Digest `json:"certificate,omitempty"` // SHA-256 of the pinned certificate of a Redfish service
	CipherSuite int           `json:"cipherSuite,omitempty"` // IPMI cipher suite, 17 or 3
	UUID        string        `json:"uuid,omitempty"`        // system UUID that it reported at its registration
	Serial      string        `json:"serial,omitempty"`      // serial number that it reported at its registration

	// Result of the last check.
	State   State  `json:"state" enum:"ok,unreachable,denied,new-certificate,wrong-machine,inconsistent"`
	Problem string `json:"problem,omitempty"` // cause of a state other than ok
	// Time of the last check; updated with every change, and otherwise every hour.
	Checked time.Time `json:"checked"`
	Failure string    `json:"failure,omitempty"` // error of the last power command, if that failed
	// Number of consecutive checks and actions whose login it refused.
	Refusals int `json:"refusals,omitempty"`

	Power    Power     `json:"power,omitempty" enum:"on,off"` // power state; absent if it is unknown
	OffSince time.Time `json:"offSince,omitzero"`             // time at which it first reported the host as off
	OffBoot  string    `json:"offBoot,omitempty"`             // last boot ID of the host before it was off
	OffBy    string    `json:"offBy,omitempty"`               // operator who powered the host off
}

// Usable reports whether the last check found nothing that an operator must correct. A nil BMC is not usable.
func (b *BMC) Usable() bool { return b != nil && (b.State == BMCOK || b.State == BMCUnreachable) }

// BMCAccess is the address and account of a BMC. If it is empty, the host creates an account in band.
type BMCAccess struct {
	// https://HOST[:PORT] for Redfish, ipmi://HOST[:PORT] for IPMI, or HOST to try both in that order.
	Address  string `json:"address,omitempty"`
	User     string `json:"user,omitempty"`     // user name
	Password string `json:"password,omitempty"` // password; no response contains it
}

// PowerRequest is a request to switch the power of a host, without a shutdown.
type PowerRequest struct {
	Action Power `json:"action" enum:"on,off,reset"` // reset powers the host off and on
	Force  bool  `json:"force,omitempty"`            // override the blockers
	DryRun bool  `json:"dryRun,omitempty"`           // change nothing, and only return the blockers
}

// PowerResult is the result of a [PowerRequest].
type PowerResult struct {
	Host *Host `json:"host"` // the host before the request
	// The blockers that a dry run found, or that a forced request overrode.
	Blockers []Blocker `json:"blockers,omitempty"`
	// Power state that the BMC confirmed; absent after a dry run and after Wake-on-LAN.
	Power Power `json:"power,omitempty" enum:"on,off"`
}

// ReinstallRequest is a request to erase the system disk of a host and install it again.
type ReinstallRequest struct {
	Force  bool `json:"force,omitempty"`  // override the blockers, and do not wait for workloads to leave
	DryRun bool `json:"dryRun,omitempty"` // change nothing, and only return the blockers
}

// Reinstalling reports whether the host's machine may boot from the network and replace the host.
func (h *Host) Reinstalling(now time.Time) bool { return h.Lock != nil && now.Before(h.Lock.Reinstall) }

// Sensors is one reading of a BMC's sensors and event log.
type Sensors struct {
	Time    time.Time  `json:"time,omitzero"`     // time of the reading
	Sensors []Sensor   `json:"sensors,omitempty"` // sensors of the parts that are present
	Events  []BMCEvent `json:"events,omitempty"`  // newest entries of the event log, oldest first
	Problem string     `json:"problem,omitempty"` // reason why the sensors or the log could not be read
}

// Sensor is the state of one sensor or part.
type Sensor struct {
	Name string `json:"name"` // name, unique within the host
	// Measured quantity, or type of part.
	Kind   string   `json:"kind" enum:"temperature,voltage,current,power,fan,supply,part"`
	Value  *float64 `json:"value,omitempty"`                   // measured value, if there is one
	Unit   string   `json:"unit,omitempty"`                    // unit of the value, such as Cel, V, A, W, RPM or %
	Health string   `json:"health" enum:"ok,warning,critical"` // the BMC's own assessment
	Detail string   `json:"detail,omitempty"`                  // the BMC's description of a faulty part
}

// Reading returns the value with its unit, or else the detail.
func (s Sensor) Reading() string {
	if s.Value == nil {
		return s.Detail
	}
	unit := strings.Replace(s.Unit, "Cel", "°C", 1)
	return strings.TrimSpace(strconv.FormatFloat(*s.Value, 'f', -1, 64) + " " + unit)
}

// BMCEvent is an entry of a BMC's event log.
type BMCEvent struct {
	ID       string    `json:"id"`                 // ID in that log
	Time     time.Time `json:"time,omitzero"`      // time by the BMC's clock
	Severity Severity  `json:"severity,omitempty"` // absent if the entry is informational
	Text     string    `json:"text"`               // the message
}

// BMCReport is the result of a host's in-band access to its BMC.
type BMCReport struct {
	Sensors *Sensors   `json:"sensors,omitempty"` // a new reading
	Request string     `json:"request,omitempty"` // ID of the request for an account that this report answers
	Access  *BMCAccess `json:"access,omitempty"`  // the new account
	Problem string     `json:"problem,omitempty"` // reason why there is no account
}

// BMCOrders is the response to a [BMCReport].
type BMCOrders struct {
	Monitor bool   `json:"monitor,omitempty"` // read the sensors in band, because the site does not read them
	Request string `json:"request,omitempty"` // ID of a request to create an account
}

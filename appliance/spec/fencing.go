package spec

import (
	"errors"
	"fmt"
	"time"
)

// Fencing selects when, and with which proofs, the site fences a failed host automatically.
type Fencing struct {
	// Lease makes a host freeze its exclusive workloads when it loses the site, so that another host can take them
	// over without a BMC.
	Lease *bool `json:"lease,omitempty" default:"true" example:"false"`
	// Power lets the site power off or reset a silent host through its BMC.
	Power *bool `json:"power,omitempty" default:"true" example:"false"`
	// Partial lets the site fence a host that still sends heartbeats, but has lost its daemon, its system disk or its
	// link to Ceph.
	Partial *bool `json:"partial,omitempty" default:"true" example:"false"`
	// Silence is how long a host may be silent without being fenced, from 10s to 10m. A longer time tolerates a switch
	// port that blocks, and delays each failover.
	Silence string `json:"silence,omitempty" default:"10s" example:"60s"`
	// BootTime is how long a host may take to return from a planned restart or a power cut before the site powers it
	// off, from 5m to 4h. Allow for memory training and firmware updates.
	BootTime string `json:"bootTime,omitempty" default:"20m" example:"45m"`
}

// ByLease reports whether hosts may be armed. The section may be nil.
func (f *Fencing) ByLease() bool { return f == nil || f.Lease == nil || *f.Lease }

// ByPower reports whether hosts may be powered off. The section may be nil.
func (f *Fencing) ByPower() bool { return f == nil || f.Power == nil || *f.Power }

// FencesPartial reports whether partial failures lead to a fence. The section may be nil.
func (f *Fencing) FencesPartial() bool { return f == nil || f.Partial == nil || *f.Partial }

// SilenceLimit returns Silence or its default. The section may be nil.
func (f *Fencing) SilenceLimit() time.Duration {
	if f != nil {
		if d, err := time.ParseDuration(f.Silence); err == nil {
			return d
		}
	}
	return 10 * time.Second
}

// BootLimit returns BootTime or its default. The section may be nil.
func (f *Fencing) BootLimit() time.Duration {
	if f != nil {
		if d, err := time.ParseDuration(f.BootTime); err == nil {
			return d
		}
	}
	return 20 * time.Minute
}

func (f *Fencing) validate() error {
	if f == nil {
		return nil
	}
	check := func(field, text string, least, most time.Duration, want string) error {
		if d, err := time.ParseDuration(text); text != "" && (err != nil || d < least || d > most) {
			return fmt.Errorf("cannot use %q as fencing.%s: want a duration from %s", text, field, want)
		}
		return nil
	}
	return errors.Join(check("silence", f.Silence, 10*time.Second, 10*time.Minute, "10s to 10m"),
		check("bootTime", f.BootTime, 5*time.Minute, 4*time.Hour, "5m to 4h"))
}

package spec

// Fencing selects the proofs with which the site fences a silent host automatically.
type Fencing struct {
	// Lease makes a host freeze its exclusive workloads when it loses the site, so that another host can take them
	// over without a BMC.
	Lease *bool `json:"lease,omitempty" default:"true" example:"false"`
	// Power lets the site power off or reset a silent host through its BMC.
	Power *bool `json:"power,omitempty" default:"true" example:"false"`
}

// ByLease reports whether hosts may be armed. The section may be nil.
func (f *Fencing) ByLease() bool { return f == nil || f.Lease == nil || *f.Lease }

// ByPower reports whether hosts may be powered off. The section may be nil.
func (f *Fencing) ByPower() bool { return f == nil || f.Power == nil || *f.Power }

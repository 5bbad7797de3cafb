package api

import (
	"slices"
	"strings"
	"time"
)

// VerificationRequest is a request to check all hosts, or to drill one.
type VerificationRequest struct {
	// Name or ID of a locked host. The site resets and fences it, and runs no other check.
	Drill  string `json:"drill,omitempty"`
	Force  bool   `json:"force,omitempty"`  // override the blockers of the drill
	DryRun bool   `json:"dryRun,omitempty"` // change nothing, and only return the blockers; the host may be unlocked
}

// Verification is the site's last run of checks or drill, and the latest results of both.
type Verification struct {
	ID string `json:"id,omitempty"` // ID of the run; absent if the site has never been verified
	// Progress of the run. It is done even if checks have failed, and failed if it could not be completed.
	State   State     `json:"state,omitempty" enum:"running,done,failed"`
	Step    string    `json:"step,omitempty"`   // current activity, or the reason why it could not be completed
	By      string    `json:"by,omitempty"`     // operator who started it
	Started time.Time `json:"started,omitzero"` // time of the request
	Ended   time.Time `json:"ended,omitzero"`   // time at which it ended
	Drill   *Drill    `json:"drill,omitempty"`  // absent unless the run is a drill

	Results []CheckResult `json:"results"` // results by host name; each host keeps those of its last drill
	// Blockers that a dry run found, or that a forced request overrode.
	Blockers []Blocker `json:"blockers,omitempty"`
}

// LastResults returns the results of the last run only.
func (v *Verification) LastResults() []CheckResult {
	return slices.DeleteFunc(slices.Clone(v.Results), func(r CheckResult) bool {
		return r.IsOfDrill() != (v.Drill != nil) || v.Drill != nil && r.Host != v.Drill.Host
	})
}

// DrillStage is the stage of a [Drill].
type DrillStage string

// The stages of a drill, in order.
const (
	DrillPreparing  DrillStage = "preparing"  // the host gives up its lease
	DrillResetting  DrillStage = "resetting"  // the host no longer feeds its watchdog
	DrillBooting    DrillStage = "booting"    // the host is back from the reset, and not healthy yet
	DrillRecovering DrillStage = "recovering" // the site becomes redundant again
	DrillArming     DrillStage = "arming"     // the host gets a lease, as if it had guarded workloads
	DrillFencing    DrillStage = "fencing"    // the site obtains a proof
	DrillReturning  DrillStage = "returning"  // the host restarts after the fence
)

// Drill is the progress of a real watchdog reset and a real fence of one host.
type Drill struct {
	Host   string `json:"host"`            // host ID
	Name   string `json:"name"`            // host name
	Force  bool   `json:"force,omitempty"` // the drill does not wait for blockers
	BootID string `json:"bootID"`          // boot of the host that is reset or fenced
	// Current stage.
	Stage DrillStage `json:"stage" enum:"preparing,resetting,booting,recovering,arming,fencing,returning"`
	Since time.Time  `json:"since"` // time from which the stage is measured
}

// CheckStatus is the outcome of a check.
type CheckStatus string

// The outcomes of a check.
const (
	CheckPassed  CheckStatus = "passed"
	CheckWarning CheckStatus = "warning"
	CheckFailed  CheckStatus = "failed"
	CheckSkipped CheckStatus = "skipped" // the check does not apply to the host, or the host's release does not have it
)

// CheckResult is the result of one check of one host. It contains no secrets.
type CheckResult struct {
	Host string `json:"host"` // host ID
	Name string `json:"name"` // host name
	// Name of the check, such as fsync or drill-fence. Later releases may add names.
	Check string `json:"check"`
	// Outcome of the check.
	Status CheckStatus `json:"status" enum:"passed,warning,failed,skipped"`
	Peer   string      `json:"peer,omitempty"`   // address of the other host in a network check
	Value  *float64    `json:"value,omitempty"`  // measured value, if there is one
	Unit   string      `json:"unit,omitempty"`   // unit of the value: us, ms, s, bytes or Mbit/s
	Detail string      `json:"detail"`           // observation, without a period
	Remedy string      `json:"remedy,omitempty"` // next step after a warning or a failure
	Time   time.Time   `json:"time"`             // time at which the result was recorded
}

// IsOfDrill reports whether the result belongs to a drill.
func (r CheckResult) IsOfDrill() bool { return strings.HasPrefix(r.Check, "drill-") }

package api

import (
	"slices"
	"time"

	"roost/images"
)

// States of a campaign, in addition to Running, Paused and Done.
const (
	Stopped State = "stopped" // the campaign stopped by itself after failures; a person resumes or aborts it
	Aborted State = "aborted"
)

// Kinds of campaign.
const (
	CampaignUpdate    = "update"
	CampaignConfigure = "configure"
)

// CampaignOptions controls how fast a campaign proceeds, and when it stops.
type CampaignOptions struct {
	// Size of each wave between the canaries and the last wave, in percent of the sites; the default is 1 and 10.
	Waves []int `json:"waves,omitempty"`
	// Time for which a site must stay connected without a new major alarm; the default is an hour, or 10 minutes for
	// orders.
	SoakSeconds int `json:"soakSeconds,omitempty"`
	// Time after which a site that is silent since it began counts as failed; the default is 30 minutes.
	LostSeconds int `json:"lostSeconds,omitempty"`
	// Time after which a connected site that finishes no host counts as failed, and a canary that has not begun stops
	// the campaign; the default is 6 hours. Waiting for the update window does not count.
	StallSeconds     int `json:"stallSeconds,omitempty"`
	Parallelism      int `json:"parallelism,omitempty"`      // number of sites that update at once; the default is 100
	StageParallelism int `json:"stageParallelism,omitempty"` // number of sites that download at once; the default is 50
	// Number of failed sites that stops the campaign; the default is 5, or 2 % of the sites that have begun if that is
	// more. A failed canary always stops it.
	MaxFailures int  `json:"maxFailures,omitempty"`
	StageOnly   bool `json:"stageOnly,omitempty"` // only copy the releases to the sites
}

// CampaignRequest starts a campaign, either for a version or for a set of orders.
type CampaignRequest struct {
	Version images.Version   `json:"version,omitempty"` // roll out each release of this version in the hub's depot
	Select  string           `json:"select,omitempty"`  // selector that a site must match when it begins
	Orders  []SignedDocument `json:"orders,omitempty"`  // one order for each site to configure
	CampaignOptions
	DryRun bool `json:"dryRun,omitempty"` // change nothing, and return the campaign that would start
}

// Campaign is a rollout of a version or of orders to many sites, in waves.
type Campaign struct {
	ID       string       `json:"id"`                           // sorts by time
	Kind     string       `json:"kind" enum:"update,configure"` // kind of change that the campaign rolls out
	Releases []ReleaseRef `json:"releases,omitempty"`           // one release for each recipe
	Select   string       `json:"select,omitempty"`             // selector of its sites
	// Groups that it is limited to; the default is all. Only people with access to all of them can change it.
	Groups []string `json:"groups,omitempty"`
	CampaignOptions

	// State of the campaign.
	State State `json:"state" enum:"running,paused,stopped,done,aborted"`
	// Why it has stopped, or who paused or aborted it. If it is done: the failures that no person has accepted.
	Reason string `json:"reason,omitempty"`
	// Code of the reason, if programs can act on it.
	ReasonCode Code `json:"reasonCode,omitempty" enum:"pause-requested"`
	Wave       int  `json:"wave"` // newest wave that has begun; the canaries are wave 0
	Last       int  `json:"last"` // number of the last wave
	// No site will change any more. Until then, a campaign that is done still updates new and returning sites.
	Closed bool `json:"closed,omitempty"`

	By      string    `json:"by"`      // person who started it
	Started time.Time `json:"started"` // start time
	Changed time.Time `json:"changed"` // last change of state

	Progress []map[TaskState]int `json:"progress,omitempty"` // number of sites by state in each wave; computed on read
	Failures []FailureCount      `json:"failures,omitempty"` // failed and lost sites by cause; computed on read
	// Number of failed and lost sites whose failure no person has accepted; computed on read.
	Unaccepted int `json:"unaccepted,omitempty"`
	// The caller has access to only some of its groups. They see only their own sites, and cannot change the campaign.
	Partial bool `json:"partial,omitempty"`
	// Sites of a dry run, by wave and name.
	Plan []PlannedSite `json:"plan,omitempty"`
}

// PlannedSite is a site that a campaign would include.
type PlannedSite struct {
	Name    string   `json:"name"`              // site name
	Wave    int      `json:"wave"`              // wave of the site; 0 for a canary
	Recipes []string `json:"recipes,omitempty"` // recipes whose release the site would get
	Skipped string   `json:"skipped,omitempty"` // why the campaign would leave the site out
}

// CampaignResumption resumes a campaign.
type CampaignResumption struct {
	// The failures so far no longer count. A campaign that has stopped or is done with failures needs this.
	AcceptFailures bool `json:"acceptFailures,omitempty"`
}

// PlannedWaves returns the names of the sites that a dry run would change, for each wave.
func (c *Campaign) PlannedWaves() [][]string {
	waves := make([][]string, len(c.Progress))
	for _, s := range c.Plan {
		if s.Skipped == "" && s.Wave >= 0 && s.Wave < len(waves) {
			waves[s.Wave] = append(waves[s.Wave], s.Name)
		}
	}
	return waves
}

// PlannedRecipes returns the names of the sites that a dry run would change, for each recipe that they would get.
func (c *Campaign) PlannedRecipes() map[string][]string {
	recipes := map[string][]string{}
	for _, s := range c.Plan {
		for _, recipe := range s.Recipes {
			recipes[recipe] = append(recipes[recipe], s.Name)
		}
	}
	for _, names := range recipes {
		slices.Sort(names)
	}
	return recipes
}

// ResumeCommand returns the command that continues the campaign from its present state.
func (c *Campaign) ResumeCommand() string {
	if c.NeedsAcceptance() {
		return "roost campaign resume " + c.ID + " --accept-failures"
	}
	return "roost campaign resume " + c.ID
}

// NeedsAcceptance reports whether the campaign has stopped or ended with failures that no person has accepted.
func (c *Campaign) NeedsAcceptance() bool {
	return c.Unaccepted > 0 && c.State == Stopped || c.Incomplete()
}

// SetReason replaces the reason and its code, which may be empty.
func (c *Campaign) SetReason(code Code, reason string) {
	c.Reason = reason
	c.ReasonCode = code
}

// Title names what the campaign rolls out.
func (c *Campaign) Title() string {
	switch {
	case len(c.Releases) == 0:
		return "configuration"
	case c.StageOnly:
		return "staging of " + string(c.Releases[0].Version)
	}
	return "update to " + string(c.Releases[0].Version)
}

// Incomplete reports whether the campaign is done, but has failures that no person has accepted.
func (c *Campaign) Incomplete() bool { return c.State == Done && c.Reason != "" }

// Count returns the number of sites in the given states, or in all states.
func (c *Campaign) Count(states ...TaskState) (n int) {
	if len(states) == 0 {
		states = TaskStates()
	}
	for _, wave := range c.Progress {
		for _, state := range states {
			n += wave[state]
		}
	}
	return n
}

// FailureCount is a cause of failure and the sites that it affects.
type FailureCount struct {
	Reason string   `json:"reason"` // the cause
	Count  int      `json:"count"`  // number of sites
	Sites  []string `json:"sites"`  // names of the first 10
}

// CampaignSite is the progress of one site in a campaign.
type CampaignSite struct {
	Site    string    `json:"site"`              // site ID
	Name    string    `json:"name"`              // site name
	Wave    int       `json:"wave"`              // wave of the site; 0 for a canary
	State   TaskState `json:"state"`             // progress
	Reason  string    `json:"reason,omitempty"`  // why the site waits, failed or was skipped
	Since   time.Time `json:"since"`             // last change of state
	Begun   time.Time `json:"begun,omitzero"`    // time at which the hub let it begin
	Attempt int       `json:"attempt,omitempty"` // number of retries after an outage of the hub
	// Code of the reason, if programs can act on it.
	ReasonCode Code `json:"reasonCode,omitempty" enum:"stalled,deselected,skips-release"`
	// Number of hosts that the site's present update has finished.
	Hosts int `json:"hosts,omitempty"`
	// Largest share of its packages that the site has reported as copied, in percent.
	Copied int `json:"copied,omitempty"`
	// Time of its last progress; absent while the campaign expects none.
	Progressed time.Time `json:"progressed,omitzero"`
	// A person has accepted the failure of this site, so it no longer counts.
	Accepted bool `json:"accepted,omitempty"`
	// IDs of the major and critical alarms that the site had when it began, separated by spaces.
	KnownAlarms string `json:"knownAlarms,omitempty"`
}

// SiteNames is a list of sites.
type SiteNames struct {
	Sites []string `json:"sites"` // names of the sites
}

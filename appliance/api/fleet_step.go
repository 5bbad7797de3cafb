package api

import "cmp"

// SiteStep is what a site that is not yet in full service waits for.
type SiteStep string

// Steps of a new site, in their order.
const (
	StepMedium       SiteStep = "medium"       // the site has no installation medium
	StepMachine      SiteStep = "machine"      // no machine has booted its medium
	StepInstallation SiteStep = "installation" // its machine is calling
	StepCompletion   SiteStep = "completion"   // its installation has begun
	StepReport       SiteStep = "report"       // the site has joined, and has not reported
	StepConfirmation SiteStep = "confirmation" // the site runs, and gets no passwords
)

// SiteGuidance is the way out of a waiting state.
type SiteGuidance struct {
	Status  string // short phrase for a list
	Text    string // sentences that lead to the command
	Command string
}

// NextStep returns what a person must do next for the site, or nil. The command is not taken from the hub, which a
// client does not trust.
func (s FleetSite) NextStep() *SiteGuidance {
	if s.State == SiteNoQuorum {
		return &SiteGuidance{"has no active controller",
			"The site has lost its quorum, so it can only be diagnosed and recovered. Show which controllers are " +
				"missing", "roost site status --site hub:" + s.Name}
	}
	install := "roost site install hub:" + s.Name
	switch s.WaitsFor {
	case StepMedium:
		return &SiteGuidance{"needs a medium",
			"The site has no installation medium. Create one from the ISO image of a release, and write it to a " +
				"USB stick",
			"roost site medium hub:" + s.Name + " ISO " + s.Name + ".iso"}
	case StepMachine:
		return &SiteGuidance{"waits for its machine",
			"No machine has called from the site's medium. Have one booted from it, and install it from the " +
				"computer that has added the site", install + " --wait"}
	case StepInstallation:
		return &SiteGuidance{"waits for its installation",
			"A machine has booted the site's medium. Install it from the computer that has added the site", install}
	case StepCompletion:
		return &SiteGuidance{"installation not complete",
			"The installation has begun. If its command is no longer running, repeat it", install}
	case StepReport:
		return &SiteGuidance{"has not reported",
			"The site has joined the fleet, but has not reported. With direct access to the site, show why",
			"roost site membership"}
	case StepConfirmation:
		return &SiteGuidance{SiteUnconfirmed,
			"The site gets no passwords until an admin confirms it, because the thief of a medium could have become " +
				"the site. Ask someone there whether the machine's screen shows the site's name, and then confirm it",
			"roost fleet confirm " + s.Name}
	}
	return nil
}

// Command returns the command that a waiting machine needs. Words in capitals remain to be filled in: the fingerprint
// must come from the machine's screen.
func (m WaitingMachine) Command() string {
	site := cmp.Or(m.Site, "NAME")
	switch {
	case m.Sealed != "":
		host := m.Sealed
		if !labelWord.MatchString(host) { // anyone can announce a machine, with any name
			host = "HOST"
		}
		return "roost host recover " + host + " --site hub:" + site + " --recovery-key FILE"
	case m.Site != "" && !m.Spent:
		return "roost site install hub:" + site
	}
	return "roost site replace " + site + " --machine WORDS --recovery-key FILE"
}

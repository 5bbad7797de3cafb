package api

import "cmp"

// Limits of the applications in a report.
const (
	MaxReportApplications = 60 // a configuration has at most 50, and others may be on their way out
	maxReportEvents       = 5  // for each application
)

// FleetApplication is an application in a report.
type FleetApplication struct {
	Name string `json:"name"` // name of the entry in the site configuration
	// State at the site. It is ready again after the site has rolled an order back.
	State   ApplicationState    `json:"state"`
	Running *ApplicationVersion `json:"running,omitempty"` // last version that became ready
	// Version that the site is installing, or that has failed since the running one was installed.
	Attempted *ApplicationVersion `json:"attempted,omitempty"`
	Reason    string              `json:"reason,omitempty"` // why it waits or is not ready, or why that version failed
	Events    []string            `json:"events,omitempty"` // the first warnings of Kubernetes about its pods
}

// Reported returns the application as a report has it.
func (a *Application) Reported() FleetApplication {
	out := FleetApplication{Name: a.Name, State: a.State, Running: a.Running, Reason: a.Reason}
	switch f := a.Failure; {
	case f != nil && (a.State == ApplicationReady || a.State == ApplicationFailed):
		out.Attempted = &f.Version
		out.Reason = cmp.Or(a.Reason, f.Reason)
		if a.Unready != "" {
			out.Reason = a.Unready + "; " + out.Reason
		}
		out.Events = f.Events
	case a.State != ApplicationReady && a.State != ApplicationUnready:
		out.Attempted = a.Desired
	}
	return out.Bounded()
}

// Bounded returns a copy with short, printable texts, and without the revisions, which differ between sites.
func (a FleetApplication) Bounded() FleetApplication {
	out := FleetApplication{
		Name: Sanitize(a.Name, 63), State: ApplicationState(Sanitize(string(a.State), 20)),
		Running: boundedVersion(a.Running), Attempted: boundedVersion(a.Attempted), Reason: Sanitize(a.Reason, 500),
	}
	for _, event := range a.Events[:min(len(a.Events), maxReportEvents)] {
		out.Events = append(out.Events, Sanitize(event, 300))
	}
	return out
}

func boundedVersion(v *ApplicationVersion) *ApplicationVersion {
	if v == nil {
		return nil
	}
	return &ApplicationVersion{
		Package: Sanitize(v.Package, 200), Chart: Sanitize(v.Chart, 64), AppVersion: Sanitize(v.AppVersion, 64),
	}
}

// ApplicationRolledBack is a further state in the hub's lists: the application is ready, and another version has
// failed since it was installed.
const ApplicationRolledBack ApplicationState = "rolled-back"

// Condition returns the state, or [ApplicationRolledBack].
func (a FleetApplication) Condition() ApplicationState {
	if a.State == ApplicationReady && a.Attempted != nil {
		return ApplicationRolledBack
	}
	return a.State
}

// ApplicationConditions returns the results of [FleetApplication.Condition], those that need attention first.
func ApplicationConditions() []ApplicationState {
	return []ApplicationState{
		ApplicationFailed, ApplicationUnready, ApplicationRolledBack, ApplicationRollingBack, ApplicationWaiting,
		ApplicationUnlisted, ApplicationInstalling, ApplicationRestoring, ApplicationRemoving, ApplicationReady,
	}
}

// ApplicationCount is the number of sites that run one version of an application.
type ApplicationCount struct {
	Name    string              `json:"name"`              // name of the application
	Running *ApplicationVersion `json:"running,omitempty"` // the version; absent for sites at which none has run
	Sites   int                 `json:"sites"`             // number of sites
	// Number of those sites by the state of the application. The state rolled-back means that it is ready, and that
	// another version has failed.
	States map[ApplicationState]int `json:"states"`
	Stale  int                      `json:"stale,omitempty"` // number of those sites that are not connected
}

// SiteApplication is an application at one site of a fleet.
type SiteApplication struct {
	Site  string `json:"site"`            // name of the site
	Stale bool   `json:"stale,omitempty"` // the site is not connected, so this may have changed
	FleetApplication
}

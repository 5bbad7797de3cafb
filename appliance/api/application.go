package api

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/images"
)

// ApplicationState is the state of an application.
type ApplicationState string

// States of an application.
const (
	ApplicationWaiting     ApplicationState = "waiting"      // the desired version cannot begin yet
	ApplicationInstalling  ApplicationState = "installing"   // Helm installs the desired version
	ApplicationReady       ApplicationState = "ready"        // the desired version runs
	ApplicationUnready     ApplicationState = "unready"      // it was installed, but has too few ready pods now
	ApplicationRollingBack ApplicationState = "rolling-back" // Helm returns to the running version
	ApplicationFailed      ApplicationState = "failed"       // the desired version has failed, and is not tried again
	ApplicationRestoring   ApplicationState = "restoring"    // its claims return to their snapshots
	ApplicationRemoving    ApplicationState = "removing"     // Helm uninstalls it
	ApplicationUnlisted    ApplicationState = "unlisted"     // it runs, but its entry is gone without a confirmation
)

// Applications is the list of a site's applications.
type Applications struct {
	Items    []Application `json:"items"`    // sorted by name
	Revision int64         `json:"revision"` // revision of the site configuration that the states refer to
}

// Application is the status of an entry of applications in the site configuration.
type Application struct {
	Name      string `json:"name"`      // name of the entry, and of its Helm release
	Namespace string `json:"namespace"` // Kubernetes namespace
	// Progress towards the desired version. After a failure, the running version continues. An unlisted application
	// runs although its entry is gone, because nobody has confirmed a removal.
	State ApplicationState `json:"state" enum:"waiting,installing,ready,unready,rolling-back,failed,restoring,removing,unlisted"`
	// Time at which its last installation began or ended.
	Since  time.Time `json:"since,omitzero"`
	Reason string    `json:"reason,omitempty"` // why it waits, is not ready, or has failed
	// Workloads of the running version that have too few ready pods, also if another version has failed.
	Unready string `json:"unready,omitempty"`
	// Reason why its last restore of snapshots has failed; absent after the next change.
	RestoreError string `json:"restoreError,omitempty"`
	// Last failure since the running version was installed, also if the configuration has returned to that.
	Failure *ApplicationFailure `json:"failure,omitempty"`

	Desired  *ApplicationVersion `json:"desired,omitempty"`  // version in the configuration
	Running  *ApplicationVersion `json:"running,omitempty"`  // last version that became ready
	Previous *ApplicationVersion `json:"previous,omitempty"` // version that ran before that

	// Version to which a rollback would change the configuration; absent if no other has run.
	RollbackTarget *ApplicationVersion `json:"rollbackTarget,omitempty"`

	// Snapshots of its claims from before its last upgrades, the newest first.
	Snapshots []ApplicationSnapshots `json:"snapshots,omitempty"`
}

// IsChanging reports whether the site will change the application without a further request.
func (a *Application) IsChanging() bool {
	atRest := []ApplicationState{ApplicationReady, ApplicationUnready, ApplicationFailed, ApplicationUnlisted}
	return !slices.Contains(atRest, a.State)
}

// ApplicationRollback is a request to return to an earlier version.
type ApplicationRollback struct {
	// Revision of the rollbackTarget that the caller has seen. If it is set, a repeated request changes nothing.
	Revision int64 `json:"revision,omitempty"`
}

// ApplicationRestore is a request to replace the claims of an application by snapshots.
type ApplicationRestore struct {
	Snapshots     string `json:"snapshots"`     // ID of the snapshots
	DiscardWrites bool   `json:"discardWrites"` // confirmation that all later writes are lost; it must be true
}

// ApplicationVersion is a package with its values and secrets.
type ApplicationVersion struct {
	Package    string `json:"package"`              // NAME@DIGEST
	Chart      string `json:"chart,omitempty"`      // version of the chart; absent until the site has begun with it
	AppVersion string `json:"appVersion,omitempty"` // version of the program, as the chart states it
	Revision   int64  `json:"revision,omitempty"`   // revision of the site configuration from which it was taken
}

// String returns the version of the chart with the beginning of the digest, or "none" for nil.
func (v *ApplicationVersion) String() string {
	if v == nil {
		return "none"
	}
	_, digest, _ := strings.Cut(v.Package, "@sha256:")
	digest = digest[:min(len(digest), 12)]
	if v.Chart == "" {
		return digest
	}
	return v.Chart + " (" + digest + ")"
}

// ApplicationFailure describes a version that has failed.
type ApplicationFailure struct {
	Version ApplicationVersion `json:"version"` // the version
	Time    time.Time          `json:"time"`    // time of the failure
	Reason  string             `json:"reason"`  // error of Helm or of the site
	// Warnings of Kubernetes about the pods and other objects in the namespace, from the time of the attempt.
	Events []string `json:"events,omitempty"`
}

// CheckHelm returns an error if a controller runs a release that cannot install applications.
func CheckHelm(hosts []*Host) error {
	for _, h := range hosts {
		r := h.Software.Running
		switch {
		case r == nil || h.Phase != InService || !h.Personality.RunsControlPlane():
		case r.BuiltBy() < images.CurrentLevel:
			return fmt.Errorf("controller %s runs an image of Roost 0.4; update the site first", h.Name)
		case !r.Declaration.Has(HelmFeature):
			return fmt.Errorf("release %s %s of controller %s has no Helm; renew the lock of its recipe with roost "+
				"lock, so that it includes roost:parts/helm.yaml, and update the site", r.Name, r.Version, h.Name)
		}
	}
	return nil
}

// HelmFeature is the feature of a release that has Helm.
const HelmFeature = images.FeatureHelm

// ApplicationSnapshots are the snapshots of an application's claims from before one upgrade.
type ApplicationSnapshots struct {
	ID      string    `json:"id"`      // suffix of the names of the VolumeSnapshots
	Time    time.Time `json:"time"`    // beginning of the upgrade
	Package string    `json:"package"` // package that ran until then
	Claims  []string  `json:"claims"`  // names of the claims
}

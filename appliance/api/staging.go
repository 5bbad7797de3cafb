package api

import (
	"slices"
	"strings"

	"roost/images"
)

// StageRequest asks hosts to download and verify a release without installing it.
type StageRequest struct {
	Release Release `json:"release"` // release to stage
	// IDs or names of the hosts; the default is every installed host that an update would include.
	Only         []string `json:"only,omitempty"`
	Force        bool     `json:"force,omitempty"`        // allow an older release
	ChangeRecipe bool     `json:"changeRecipe,omitempty"` // include hosts that run another recipe
	DryRun       bool     `json:"dryRun,omitempty"`       // change nothing, and return the hosts
}

// StageOrder is the release that a host should have on its state partition.
type StageOrder struct {
	ID      string         `json:"id"`      // changes with each request
	Release images.Digest  `json:"release"` // manifest digest of the release
	Name    string         `json:"name"`    // name of the release
	Version images.Version `json:"version"` // version of the release
}

// StageStatus is a host's progress with a [StageOrder].
type StageStatus struct {
	ID       string `json:"id"`                 // ID of the order
	Size     int64  `json:"size,omitempty"`     // bytes that the release takes on the state partition
	Progress int    `json:"progress,omitempty"` // progress in percent; 100 once the release is verified
	Error    string `json:"error,omitempty"`    // why the last attempt failed; the host retries
}

// States of [HostStaging].
const (
	StageWaiting     = "waiting"
	StageDownloading = "downloading"
	StageComplete    = "staged"
	StageInstalling  = "installing"
	StageFailed      = "failed"
)

// Staging lists the hosts that were asked to stage a release, and do not run it yet.
type Staging struct {
	Hosts []HostStaging `json:"hosts"` // hosts by name
}

// HostStaging is the state of a staged release on one host.
type HostStaging struct {
	Host  string     `json:"host"`  // host ID
	Name  string     `json:"name"`  // host name
	Order StageOrder `json:"order"` // release to stage
	// State of the download. An update is using the release while it is installing.
	State    string `json:"state" enum:"waiting,downloading,staged,installing,failed"`
	Size     int64  `json:"size,omitempty"`     // bytes that the release takes on the state partition
	Progress int    `json:"progress,omitempty"` // progress in percent
	Note     string `json:"note,omitempty"`     // why the host is waiting or has failed
}

// StagingOf returns the state of those hosts that have an order to stage a release.
func StagingOf(hosts []*Host) *Staging {
	out := &Staging{Hosts: []HostStaging{}}
	for _, h := range hosts {
		if h.Software.Stage != nil {
			out.Hosts = append(out.Hosts, h.staging())
		}
	}
	slices.SortFunc(out.Hosts, func(a, b HostStaging) int { return strings.Compare(a.Name, b.Name) })
	return out
}

func (h *Host) staging() HostStaging {
	s := &h.Software
	out := HostStaging{Host: h.ID, Name: h.Name, Order: *s.Stage, State: StageWaiting}
	reported := s.Staged != nil && s.Staged.ID == s.Stage.ID
	if reported {
		out.Size = s.Staged.Size
		out.Progress = s.Staged.Progress
	}
	switch {
	case s.Wanted != nil && s.Wanted.Digest == s.Stage.Release:
		out.State = StageInstalling
	case out.Progress == 100:
		out.State = StageComplete
	case h.Availability == Offline:
		out.Note = "it is offline"
	case s.Wanted != nil || s.Updating():
		out.Note = "an update or rollback is in progress"
	case reported && s.Staged.Error != "":
		out.State = StageFailed
		out.Note = s.Staged.Error
	case reported:
		out.State = StageDownloading
	}
	return out
}

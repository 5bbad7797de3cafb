package api

import (
	"strings"
	"time"

	"roost/images"
)

// Release names a release in the site's depot or in a host's slot. The manifest digest is its identity; the rest is
// for people. A slot's digest can be unknown to a host that was not told it; RootHash then identifies it.
type Release struct {
	Digest       images.Digest  `json:"digest,omitempty"`
	Name         string         `json:"name"`
	Version      images.Version `json:"version"`
	Architecture string         `json:"architecture,omitempty"`
	Kernel       string         `json:"kernel,omitempty"`
	RootHash     string         `json:"rootHash,omitempty"`
	Size         int64          `json:"size,omitempty"` // bytes in transport
	Created      time.Time      `json:"created,omitzero"`
	Current      bool           `json:"current,omitempty"` // new machines are installed with it

	Components []string `json:"components,omitempty"` // that it can run; known of releases in a depot

	// URLs of the controllers that were seen to have it, where the site has several
	Controllers []string `json:"controllers,omitempty"`
}

// States of an update. They are of type State so that every table prints one kind of word.
const (
	Running State = "running"
	Paused  State = "paused" // a host failed, or an operator asked; the operator resumes or aborts
	Done    State = "done"   // nothing is left to do; Reason tells if it was aborted
)

// Update is one rollout of a release over hosts of the site. Only one may run or be paused at a time.
type Update struct {
	Schema   int    `json:"schema"` // 1
	ID       string `json:"id"`     // grows with time
	Revision int64  `json:"revision,omitempty"`

	Release Release `json:"release"`
	// workers that may be out of service at once; controllers go one by one, last
	Parallelism int      `json:"parallelism"`
	Only        []string `json:"only,omitempty"`    // host ids or names; every installed host when empty
	Force       bool     `json:"force,omitempty"`   // allow an older version
	Despite     []string `json:"despite,omitempty"` // kinds of alarms that hold it back no more
	// hosts that run another recipe change to that of the release; otherwise they are left out
	ChangeRecipe bool `json:"changeRecipe,omitempty"`
	// in a request: change nothing, and note at each host what it would meet
	DryRun bool         `json:"dryRun,omitempty"`
	State  State        `json:"state"`            // Running, Paused, Done
	Reason string       `json:"reason,omitempty"` // why it waits or is paused, or how it ended other than well
	Hosts  []HostUpdate `json:"hosts"`            // in rollout order

	LeftOut []LeftOut `json:"leftOut,omitempty"` // hosts in service that run another recipe

	By       string    `json:"by,omitempty"`
	PausedBy string    `json:"pausedBy,omitempty"` // empty while paused: a host failed
	Started  time.Time `json:"started"`
	Finished time.Time `json:"finished,omitzero"`
}

// MaxParallelism is the most workers that an update takes out of service at once.
const MaxParallelism = 64

// LeftOutNames lists the hosts that the update leaves out, each with its recipe.
func (u *Update) LeftOutNames() string {
	var names []string
	for _, h := range u.LeftOut {
		names = append(names, h.Name+" ("+h.Recipe+")")
	}
	return strings.Join(names, ", ")
}

// LeftOut is a host that an update does not include, because it runs another recipe.
type LeftOut struct {
	Host   string `json:"host"` // id
	Name   string `json:"name"`
	Recipe string `json:"recipe"`
}

// Despite is the body of POST /v1/updates/{update}/despite: the update goes on although alarms of these kinds hold it
// back.
type Despite struct {
	Kinds []string `json:"kinds"`
}

// HostUpdate is the part of one host in an update.
type HostUpdate struct {
	Host     string      `json:"host"` // id
	Name     string      `json:"name"`
	State    string      `json:"state"` // waiting, running, done, failed, skipped
	Phase    UpdatePhase `json:"phase,omitempty"`
	Progress int         `json:"progress,omitempty"`
	Note     string      `json:"note,omitempty"` // what keeps it, while it is tried again
	Failure  *Failure    `json:"failure,omitempty"`
	Ailing   bool        `json:"ailing,omitempty"` // a gate did not hold before the host began
	Started  time.Time   `json:"started,omitzero"`
	Finished time.Time   `json:"finished,omitzero"`

	Written    int64     `json:"written,omitempty"`   // the most that the host has reported in [Software.Written]
	Progressed time.Time `json:"progressed,omitzero"` // when Written or Progress last grew
}

// Prune is a request to delete unused releases from the site's depot, and its result.
type Prune struct {
	Keep    int       `json:"keep,omitempty"` // the newest of each name stay, though unused; 3 when zero
	Dry     bool      `json:"dry,omitempty"`  // only tell
	Removed []Release `json:"removed,omitempty"`
	Freed   int64     `json:"freed,omitempty"` // bytes
}

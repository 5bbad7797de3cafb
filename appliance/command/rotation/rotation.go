// Package rotation decides from a host's report whether it is ready for the next phase of a key rotation.
//
// The decision protects the operator from refused updates. A host remains bootable without it, because it checks its
// own files before it revokes a certificate.
package rotation

import (
	"cmp"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/images"
	"roost/images/keys"
)

// Remedy is the action that makes a host ready.
type Remedy string

// The remedies.
const (
	Update Remedy = "update" // install a release that is built in this phase
	Wait   Remedy = "wait"   // let the update or the replacement of the boot loader finish
	Trust  Remedy = "trust"  // endorse the new release key for the site
	Enroll Remedy = "enroll" // enroll the set's keys in Setup Mode
	Shim   Remedy = "shim"   // change shim's keys in MokManager
	Use    Remedy = "use"    // choose another release for new machines
)

// Status is the progress of one host. Keys are shown as old, new or both, and are empty if they are unknown.
type Status struct {
	Host     string `json:"host"`
	Running  string `json:"running,omitempty"`
	Fallback string `json:"fallback,omitempty"`
	Loader   string `json:"loader,omitempty"`
	Trusts   string `json:"trusts,omitempty"`
	Blocker  string `json:"blocker,omitempty"` // empty if the host is ready
	Remedy   Remedy `json:"remedy,omitempty"`
}

// Plan is a rotation, with the KEK that signs its key updates.
type Plan struct {
	keys.Rotation
	KEK images.Digest
}

// Check returns the progress of a host.
func (p Plan) Check(h *api.Host) Status {
	sw := h.Software
	k := cmp.Or(h.Software.Keys, &api.HostKeys{})
	s := Status{
		Host: h.Name, Running: p.describe(sw.Running), Fallback: p.describe(sw.Fallback),
		Loader: p.which(k.Loaders, k.Rescue), Trusts: p.which(k.Release, bootable(k)),
	}
	s.Blocker, s.Remedy = p.blocker(sw)
	if s.Blocker == "" {
		return s
	}
	if k.Error != "" {
		s.Blocker += "; " + k.Error
	}
	if h.Availability == api.Offline {
		s.Blocker += "; it is offline"
	}
	return s
}

func (p Plan) blocker(s api.Software) (string, Remedy) {
	switch {
	case s.Updating():
		return "its update is in progress", Wait
	case s.Running == nil || s.Running.Signers == nil || s.Keys == nil:
		return "it has not reported its keys", Wait
	}
	why, remedy := p.introduced(s.Keys)
	if why == "" && p.Phase != keys.Introduce {
		why, remedy = p.switched(s)
	}
	if why == "" && p.Phase == keys.Retire {
		why, remedy = p.retired(s)
	}
	return why, remedy
}

func (p Plan) introduced(k *api.HostKeys) (string, Remedy) {
	if _, to, ok := p.Replaces(keys.Release); ok && !slices.Contains(k.Release, to) {
		if p.Phase == keys.Introduce && !p.Takeover {
			return "it does not trust the new release key", Update
		}
		return "it does not trust the new release key", Trust
	}
	if _, to, ok := p.Replaces(keys.DB); ok && p.verifies(k) && !slices.Contains(bootable(k), to) {
		return "its firmware does not trust the new certificate", p.firmwareRemedy(k)
	}
	return "", ""
}

func (p Plan) switched(s api.Software) (string, Remedy) {
	if !p.Signed(s.Running) {
		return "the running release has old keys", Update
	}
	if from, to, ok := p.Replaces(keys.DB); ok && p.verifies(s.Keys) {
		if slices.Contains(s.Keys.Loaders, from) || !slices.Contains(s.Keys.Loaders, to) {
			return "its boot loader is not replaced yet", Wait
		}
		if slices.Contains(s.Keys.Rescue, from) {
			return "its rescue partition is not replaced yet", Wait
		}
	}
	return "", ""
}

func (p Plan) retired(s api.Software) (string, Remedy) {
	if s.Fallback != nil && !p.Signed(s.Fallback) {
		return "the fallback release has old keys", Update
	}
	if from, _, ok := p.Replaces(keys.Release); ok && slices.Contains(s.Running.Signers.Trusts, from) {
		return "its image still has the old release key", Update
	}
	if from, _, ok := p.Replaces(keys.DB); ok && p.verifies(s.Keys) && slices.Contains(bootable(s.Keys), from) {
		return "its firmware still trusts the old certificate", p.firmwareRemedy(s.Keys)
	}
	return "", ""
}

// Signed reports whether the new keys have signed a release.
func (p Plan) Signed(r *api.Release) bool {
	if r.Signers == nil {
		return false
	}
	for use, id := range map[string]images.Digest{
		keys.Release: r.Signers.Release, keys.DB: r.Signers.SecureBoot, keys.Policy: r.Signers.Policy,
	} {
		if _, to, ok := p.Replaces(use); ok && id != "" && id != to {
			return false
		}
	}
	return true
}

// verifies reports whether the firmware's keys matter: now, or once Secure Boot is enabled again. They also do if
// they could not be read.
func (p Plan) verifies(k *api.HostKeys) bool {
	return k.Enforced || slices.Contains(k.KEK, p.KEK) || k.Error != ""
}

func (p Plan) firmwareRemedy(k *api.HostKeys) Remedy {
	switch {
	case slices.Contains(k.KEK, p.KEK):
		return Update
	case len(k.MOK) > 0:
		return Shim
	}
	return Enroll
}

func bootable(k *api.HostKeys) []images.Digest {
	return slices.DeleteFunc(slices.Concat(k.DB, k.MOK), func(id images.Digest) bool {
		return slices.Contains(k.DBX, id)
	})
}

func (p Plan) describe(r *api.Release) string {
	if r == nil {
		return ""
	}
	s := cmp.Or(r.Signers, &api.ReleaseSigners{})
	return strings.TrimSpace(string(r.Version) + " " + p.which([]images.Digest{s.Release, s.SecureBoot, s.Policy}))
}

// which returns whether the lists have old keys, new ones or both.
func (p Plan) which(lists ...[]images.Digest) string {
	ids := slices.Concat(lists...)
	hasOld := false
	hasNew := false
	for use := range p.New {
		from, to, _ := p.Replaces(use)
		hasOld = hasOld || slices.Contains(ids, from)
		hasNew = hasNew || slices.Contains(ids, to)
	}
	switch {
	case hasOld && hasNew:
		return "both"
	case hasOld:
		return "old"
	case hasNew:
		return "new"
	}
	return ""
}

package encryption

import (
	"cmp"
	"path/filepath"
	"slices"

	"roost/appliance/linux"
	"roost/images"
	"roost/updater/luks"
)

// Machine holds the facts of one boot.
type Machine struct {
	Boot      string // kernel boot ID
	PCRs      luks.PCRs
	Blocker   string // why no key can be sealed; empty if one can
	Recovered bool   // the recovery key has opened the partition

	InitrdBlocks bool // the only blocker is in the initrd, so another release may not have it
}

// ReadMachine returns the facts of the running machine.
func ReadMachine(machine linux.Machine, boot *linux.Boot) (m Machine) {
	pcrs, err := luks.ReadPCRs(machine.Root)
	missing := func(program string) bool { return !linux.Exists(filepath.Join("/", machine.Root, program)) }
	m.PCRs = pcrs
	switch {
	case err != nil:
		m.Blocker = err.Error()
	case machine.SecureBoot() != "enabled":
		m.Blocker = "Secure Boot is off"
	case slices.ContainsFunc(images.EncryptionPrograms(), missing):
		m.Blocker = "the running release has no cryptsetup; run roost lock on its recipe"
	case !boot.UsedTPM: // the running system has more drivers
		m.Blocker = cmp.Or(boot.TPMError, "the initrd has not used the TPM")
		m.InitrdBlocks = true
	}
	return m
}

// slot is the agent's record of a key slot of the TPM. The header does not show the values that a slot is bound to.
type slot struct {
	ID images.Digest `json:"id"`
	luks.Binding
	Created string `json:"created,omitempty"` // the boot that has enrolled it
	Boot    string `json:"boot,omitempty"`    // the last boot that has requested it for the next one
	Reason  string `json:"reason,omitempty"`  // reason for a bridge
}

// releases describes the slots of a host.
type releases struct {
	running  *images.Signers
	fallback []*images.Signers
	settled  bool // no trial is open, so the next boot is like this one, unless it was prepared
}

// canOpen reports whether a release with these signers supports encryption.
func canOpen(s *images.Signers) bool { return s.PolicyID() != "" }

// steady returns the bindings with which the releases of a host boot without preparation.
func steady(m Machine, r releases) (list []luks.Binding) {
	for _, s := range append([]*images.Signers{r.running}, r.fallback...) {
		if m.Blocker == "" && canOpen(s) && canOpen(r.running) && s.SecureBoot == r.running.SecureBoot {
			list = append(list, luks.Binding{Policy: s.Policy, PCRs: m.PCRs})
		}
	}
	return list
}

// planned returns the bindings for the boot of a release. The present value of PCR 12 covers a firmware that adds
// kernel arguments of its own. Another signer changes PCR 7.
func planned(m Machine, have []slot, running, next *images.Signers, arguments string) []luks.Binding {
	changing := slices.ContainsFunc(have, func(s slot) bool { return s.IsBridge() && s.Boot == m.Boot })
	if next.SecureBoot != running.SecureBoot || changing || m.Blocker != "" {
		return []luks.Binding{{Policy: next.Policy}}
	}
	return []luks.Binding{
		{Policy: next.Policy, PCRs: m.PCRs.WithArguments(arguments)}, {Policy: next.Policy, PCRs: m.PCRs},
	}
}

// bridges returns a bridge for each release that can open the partition now.
func bridges(have []slot, running *images.Signers) (list []luks.Binding) {
	if canOpen(running) {
		list = append(list, luks.Binding{Policy: running.Policy})
	}
	for _, s := range have {
		list = append(list, luks.Binding{Policy: s.Policy})
	}
	return list
}

// bridgeOf returns the reason of a bridge, or "" if there is none.
func bridgeOf(have []slot) string {
	if i := slices.IndexFunc(have, slot.IsBridge); i >= 0 {
		return have[i].Reason
	}
	return ""
}

// needed reports whether a boot may still depend on a slot, once the steady bindings are enrolled.
func needed(s slot, m Machine, r releases) bool {
	keep := steady(m, r)
	return !r.settled || len(keep) == 0 || s.Boot == m.Boot || slices.Contains(keep, s.Binding)
}

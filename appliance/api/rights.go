package api

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
)

// RoleVMOperator is the role of a person who may use only single VMs. [RoleRank] ranks it below a reader.
const RoleVMOperator = "vm-operator"

// MaxGrantedVMs is the number of VMs that one person may be granted.
const MaxGrantedVMs = 16

const maxGrantedName = 100 // bytes, as in [VM.Name]

// GrantedVM is a VM that a person with the role vm-operator may use.
type GrantedVM struct {
	ID   string `json:"id"`   // UUID of the VM, which alone identifies it
	Name string `json:"name"` // name under which the person sees it
}

// Rights is a role with its limits.
type Rights struct {
	Role  string
	VMs   []GrantedVM // VMs of the role vm-operator
	Until time.Time   // end of the access; zero: none
}

// Rights returns the operator's role with its limits.
func (o *Operator) Rights() Rights { return Rights{Role: o.Role, VMs: o.VMs, Until: o.Until} }

// IsLimited reports whether the rights are for single VMs or have an end date. Release 0.4 has neither.
func (r Rights) IsLimited() bool {
	return r.Role == RoleVMOperator || len(r.VMs) > 0 || !r.Until.IsZero()
}

// EndedAt reports whether the end date has been reached.
func (r Rights) EndedAt(now time.Time) bool { return !r.Until.IsZero() && !now.Before(r.Until) }

// HasVM reports whether the VM with a UUID is one of the granted ones.
func (r Rights) HasVM(id string) bool {
	return slices.ContainsFunc(r.VMs, func(vm GrantedVM) bool { return vm.ID == id })
}

// Includes reports whether r permits everything that other permits, and for at least as long.
func (r Rights) Includes(other Rights) bool {
	switch {
	case !r.Until.IsZero() && (other.Until.IsZero() || r.Until.Before(other.Until)):
		return false
	case other.Role != RoleVMOperator:
		return RoleRank(r.Role) >= RoleRank(other.Role)
	case r.Role != RoleVMOperator:
		return RoleRank(r.Role) >= RoleRank("operator")
	}
	return !slices.ContainsFunc(other.VMs, func(vm GrantedVM) bool { return !r.HasVM(vm.ID) })
}

var vmID = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// Validate checks the role and its limits. The end date may have passed.
func (r Rights) Validate() error {
	switch {
	case RoleRank(r.Role) == 0 && r.Role != RoleVMOperator:
		return errors.New("want admin, operator or reader, or vm-operator with VMs")
	case r.Role == "admin" && !r.Until.IsZero():
		return errors.New("an admin cannot have an end date, because they could remove it")
	case r.Role != RoleVMOperator && len(r.VMs) > 0:
		return errors.New("only the role vm-operator is limited to single VMs")
	case r.Role == RoleVMOperator && (len(r.VMs) == 0 || len(r.VMs) > MaxGrantedVMs):
		return fmt.Errorf("want 1 to %d VMs", MaxGrantedVMs)
	case !r.Until.IsZero() && (r.Until.Year() < 2000 || r.Until.Year() > 9000):
		return errors.New("the end date is out of range")
	}
	for i, vm := range r.VMs {
		switch {
		case !vmID.MatchString(vm.ID):
			return fmt.Errorf("%.40q is not the UUID of a VM", vm.ID)
		case vm.Name == "" || Sanitize(vm.Name, 2*maxGrantedName) != vm.Name:
			return fmt.Errorf("VM %s needs a short, printable name", vm.ID)
		case Rights{VMs: r.VMs[:i]}.HasVM(vm.ID):
			return fmt.Errorf("VM %s appears twice", vm.Name)
		}
	}
	return nil
}

// Encode returns the role of an entry in [Site.Operators], such as "reader?until=2027-02-01T00:00:00Z". The limits are
// part of that word, so that a release without them finds an unknown role, denies it, and stores it unchanged.
func (r Rights) Encode() string {
	var limits []string
	if !r.Until.IsZero() {
		limits = append(limits, "until="+r.Until.UTC().Format(time.RFC3339Nano))
	}
	for _, vm := range r.VMs {
		limits = append(limits, "vm="+vm.ID+":"+url.QueryEscape(vm.Name))
	}
	if len(limits) == 0 {
		return r.Role
	}
	return r.Role + "?" + strings.Join(limits, "&")
}

// DecodeRights is the inverse of [Rights.Encode]. Any other text, such as one with a limit of a later release, results
// in an unknown role, which permits nothing.
func DecodeRights(text string) Rights {
	role, query, limited := strings.Cut(text, "?")
	if !limited {
		return Rights{Role: text}
	}
	out := Rights{Role: role}
	limits, _ := url.ParseQuery(query) // the comparison below detects all errors
	out.Until, _ = time.Parse(time.RFC3339, limits.Get("until"))
	for _, vm := range limits["vm"] {
		id, name, _ := strings.Cut(vm, ":")
		out.VMs = append(out.VMs, GrantedVM{ID: id, Name: name})
	}
	if out.Encode() != text || out.Validate() != nil {
		return Rights{Role: text}
	}
	return out
}

// String describes the rights for the audit log, such as "vm-operator of till (UUID) until 2027-02-01 00:00 UTC".
func (r Rights) String() string {
	text := r.Role
	var vms []string
	for _, vm := range r.VMs {
		vms = append(vms, vm.Name+" ("+vm.ID+")")
	}
	if len(vms) > 0 {
		text += " of " + strings.Join(vms, ", ")
	}
	if !r.Until.IsZero() {
		text += " until " + FormatUntil(r.Until.UTC())
	}
	return text
}

// FormatUntil formats an end date with its time zone.
func FormatUntil(until time.Time) string { return until.Format("2006-01-02 15:04 MST") }

// ParseUntil parses an end date that a user has typed. A bare date includes that day. The time zone is that of now,
// unless the text has one.
func ParseUntil(text string, now time.Time) (time.Time, error) {
	until, err := time.ParseInLocation(time.DateOnly, text, now.Location())
	until = until.AddDate(0, 0, 1)
	for _, layout := range []string{"2006-01-02 15:04", "2006-01-02T15:04", time.RFC3339} {
		if err != nil {
			until, err = time.ParseInLocation(layout, text, now.Location())
		}
	}
	switch {
	case err != nil:
		return time.Time{}, Invalid.Errorf("cannot use %.40q as an end date: want a date such as 2027-01-31, or a "+
			"time such as 2027-01-31T17:00 or 2027-01-31T17:00:00+01:00", text)
	case !until.After(now):
		return time.Time{}, Invalid.Errorf("cannot use %s as an end date: it has passed", text)
	}
	return until.UTC(), nil
}

// AccessEnded returns the error for a person whose end date has passed. command is the one that extends their access.
func AccessEnded(name string, until time.Time, command string) *Problem {
	return &Problem{
		Kind: Denied, Code: CodeAccessEnded,
		Detail: fmt.Sprintf("cannot do this as %s: your access ended at %s", name, FormatUntil(until.UTC())),
		Hint:   "an admin can extend it with " + command + " --until DATE",
	}
}

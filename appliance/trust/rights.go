package trust

import (
	"time"

	"roost/appliance/api"
	"roost/images"
)

// requestedRights returns the rights that a valid request gives a key. A request that does not mention the end date
// keeps it, also for a new key, so that no client removes one by accident.
func requestedRights(site *api.Site, key images.Digest, want *api.Operator, now time.Time) (api.Rights, error) {
	rights := want.Rights()
	present := presentEnd(site, key, want.Name)
	if rights.EndedAt(now) && !rights.Until.Equal(present) {
		return api.Rights{}, api.Invalid.Errorf("cannot give operator %s the end date %s: it is %s at the site",
			want.Name, api.FormatUntil(rights.Until.UTC()), api.FormatUntil(now.UTC()))
	}
	if rights.Until.IsZero() && !want.Permanent {
		rights.Until = present
	}
	if err := rights.Validate(); err != nil {
		problem := api.Invalid.Errorf("cannot give operator %s the role %s: %v", want.Name, want.Role, err)
		problem.Hint = "remove their end date with --until never"
		return api.Rights{}, problem
	}
	return rights, nil
}

// presentEnd returns the end date of the operator with a key, or else of the one with a name. It is zero without one.
func presentEnd(site *api.Site, key images.Digest, name string) time.Time {
	if _, rights, known := OperatorOf(site, key); known {
		return rights.Until
	}
	for _, entry := range site.Operators {
		if other, rights, _ := parseEntry(entry); other == name {
			return rights.Until
		}
	}
	return time.Time{}
}

// endsSessions reports whether the sessions of an operator must end when their rights change. Other changes apply to
// the sessions as they are.
func endsSessions(former, next api.Rights, now time.Time) bool {
	switch {
	case former.EndedAt(now): // an extension must not revive them
		return true
	case next.IsLimited() && !former.IsLimited(): // see limitedPrefix
		return true
	}
	return (former.Role == api.RoleVMOperator) != (next.Role == api.RoleVMOperator) // a session keeps its role
}

// revives reports whether a change extends access that has ended. The operator's personal credentials must then be new.
func revives(former, next api.Rights, now time.Time) bool {
	return former.EndedAt(now) && !next.EndedAt(now)
}

// NextEndDate returns the first end date of an operator after now, or zero. site may be nil.
func NextEndDate(site *api.Site, now time.Time) (next time.Time) {
	if site == nil {
		return next
	}
	for _, entry := range site.Operators {
		_, rights, _ := parseEntry(entry)
		if rights.Until.After(now) && (next.IsZero() || rights.Until.Before(next)) {
			next = rights.Until
		}
	}
	return next
}

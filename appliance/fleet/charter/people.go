package charter

import (
	"cmp"
	"maps"
	"slices"

	"roost/appliance/api"
)

// A stolen or restored hub can give an admin an old list of people to edit, and the result has the newest version. To
// refuse that list would also block the removals in all of its successors. It is therefore accepted, except for the
// entries that predate a change which the reader has already seen.

// Remember returns the fleet with more changes, and without the people whose entries predate them.
func (f *Fleet) Remember(changes api.KeyChanges) *Fleet {
	next := *f
	next.Changes = merge(f.Changes, changes)
	next.People.People = nil
	next.Outdated = slices.Clone(f.Outdated)
	for _, p := range f.People.People {
		if f.People.Changes[p.Key].Compare(next.Changes[p.Key]) < 0 {
			next.Outdated = append(next.Outdated, p)
		} else {
			next.People.People = append(next.People.People, p)
		}
	}
	return &next
}

// NextPeople returns the successor of the fleet's list of people. It records a change for each key whose entry differs,
// and for the keys in renew.
func (f *Fleet) NextPeople(header api.DocumentHeader, people []api.Person, renew ...string) *api.People {
	changes := api.KeyChanges{}
	for _, p := range slices.Concat(f.People.People, people) {
		same := func(q api.Person) bool {
			return p.Key == q.Key && p.Name == q.Name && p.Role == q.Role && slices.Equal(p.Groups, q.Groups) &&
				slices.Equal(p.VMs, q.VMs) && p.Until.Equal(q.Until)
		}
		if slices.Contains(renew, p.Key) || !slices.ContainsFunc(f.People.People, same) ||
			!slices.ContainsFunc(people, same) {
			changes[p.Key] = header.Version
		}
	}
	next := &api.People{DocumentHeader: header, People: []api.Person{}, Changes: merge(f.Changes, changes)}
	for _, p := range people {
		if isLimited(p) {
			next.Limited = append(next.Limited, p)
		} else {
			next.People = append(next.People, p)
		}
	}
	return next
}

func isLimited(p api.Person) bool { return p.Rights().IsLimited() }

// PeopleAt returns the people who are operators of the site with an ID and a group, each with only the VMs of that
// site.
func (f *Fleet) PeopleAt(site, group string) (people []api.Person) {
	for _, p := range f.Everyone() {
		if p.Reaches(site, group) {
			p.VMs = slices.DeleteFunc(slices.Clone(p.VMs), func(vm api.FleetVM) bool { return vm.Site != site })
			people = append(people, p)
		}
	}
	return people
}

// merge returns the newer change of each key. Above the limit it drops the oldest, so that a removal never fails. All
// readers drop in the same order, so none keeps a change that its list has dropped.
func merge(a, b api.KeyChanges) api.KeyChanges {
	out := api.KeyChanges{}
	maps.Copy(out, a)
	for key, version := range b {
		if version.Compare(out[key]) > 0 {
			out[key] = version
		}
	}
	if excess := len(out) - maxChanges; excess > 0 {
		oldestFirst := func(x, y string) int { return cmp.Or(out[x].Compare(out[y]), cmp.Compare(x, y)) }
		for _, key := range slices.SortedFunc(maps.Keys(out), oldestFirst)[:excess] {
			delete(out, key)
		}
	}
	return out
}

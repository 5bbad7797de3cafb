package fault

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/images"
)

// Facts are what the site's records and its controller know.
type Facts struct {
	Time      time.Time
	Site      *api.Site
	Hosts     []*api.Host
	Operators []*api.Operator
	Update    *api.Update       // the last one; nil: none yet
	Store     *api.StoreStatus  // nil: not known at this moment
	Backup    *api.BackupStatus // nil: not known at this moment
	Configs   map[string]int64  // revision that each host is to use, by id

	// What the controller knows beside the records. nil: not known at this moment, or not asked for
	Contacts map[string]Contact // of the hosts that reported to this controller, by id
	Depot    *Depot
	Boots    *BootServer
	Refused  map[string]int // requests within the last ten minutes, by the address that they came from
	Console  *time.Time     // end of the certificate that was installed for the console; zero: there is none

	Authorities []*api.ControllerAuthority

	Kept []Kept // what the site could not store when it began

	kinds *Kinds // as the site and its hosts judge them

	problems map[string][]string // of stored configurations, by entity

	Have map[string]api.Severity // of alarms that stand, by kind and entity: a value close to a limit changes nothing
}

// Sources of what the site itself finds. Each of them says nothing while its facts are unknown. None has a space: see
// [Scope.String].
const (
	fromRecords      = "records"
	fromStore        = "store"
	fromMemory       = "memory"
	fromBackups      = "backups"
	fromCertificates = "certificates"
	fromClocks       = "clocks"
	fromDepot        = "depot"
	fromBoots        = "boots"
	fromLeases       = "leases"
	fromRivals       = "rivals"
	fromMachines     = "machines"
	fromAccess       = "access"
	fromConsole      = "console"
)

// Scope is what one source can speak of: an entity with a record, and all below it.
type Scope struct{ Source, Root string }

// findings are conditions by their scope. A scope without conditions is one where all is well.
type findings struct {
	facts *Facts
	wrong map[Scope][]api.Condition
	known map[string]string // kind: who knows all conditions of it
}

// Conditions returns everything that is wrong by these facts.
func (f *Facts) Conditions() map[Scope][]api.Condition {
	found := findings{f, map[Scope][]api.Condition{}, map[string]string{}}
	for _, h := range f.Hosts {
		found.wrong[Scope{fromRecords, "host/" + h.ID}] = nil
		found.host(h)
	}
	found.wrong[Scope{fromRecords, "site"}] = nil
	found.site()
	found.invalidConfigurations()
	found.operators()
	found.update()
	found.contacts()
	if f.Store != nil {
		found.wrong[Scope{fromStore, "site"}] = nil
		found.controllers()
	}
	if f.Backup != nil {
		found.wrong[Scope{fromBackups, "site"}] = nil
		found.backups()
	}
	found.others()
	found.finish()
	return found.wrong
}

// others finds what the parts of the controller show, as far as they are known.
func (f *findings) others() {
	f.kept()
	if f.facts.Depot != nil {
		f.depot()
	}
	if f.facts.Boots != nil {
		f.boots()
	}
	if f.facts.Refused != nil {
		f.access()
	}
	if f.facts.Console != nil {
		f.console()
	}
}

// knows says that a source has all conditions of a kind: those that it does not find again are over.
func (f *findings) knows(source, kind string) { f.known[kind] = source }

// finish adds the scopes of what is over.
func (f *findings) finish() {
	for key := range f.facts.Have {
		kind, entity, _ := strings.Cut(key, " ")
		if source := f.known[kind]; source != "" {
			c := api.Condition{Entity: entity}
			at := Scope{source, c.Root()}
			if _, spoken := f.wrong[at]; !spoken {
				f.wrong[at] = nil
			}
		}
	}
}

// names are what the words in capitals in the commands of the catalogue stand for.
type names map[string]string

// add adds a condition, with the severity and the command that the catalogue has for its kind, and returns it for
// corrections.
func (f *findings) add(source, kind, entity string, fill names, text string) *api.Condition {
	c := f.facts.kinds.Condition(kind, entity, fill, text)
	at := Scope{source, c.Root()}
	f.wrong[at] = append(f.wrong[at], c)
	return &f.wrong[at][len(f.wrong[at])-1]
}

// NewCondition returns a condition with the severity and the command that the catalogue has for its kind. fill has what
// the words in capitals in the command stand for.
func NewCondition(kind, entity string, fill map[string]string, text string) api.Condition {
	k := kindOf(kind)
	c := api.Condition{Kind: kind, Entity: entity, Severity: api.Severity(k.Severity), Text: text}
	for _, step := range k.Remedy {
		if step.Run != "" {
			c.Next = step.Fill(fill)
			break
		}
	}
	return c
}

// measure adds a condition if a value is beyond the limit of its kind.
func (f *findings) measure(source, kind, entity string, fill names, value float64, text string) {
	if c, is := f.facts.kinds.Measure(kind, entity, fill, value, f.facts.Have[kind+" "+entity], text); is {
		f.add(source, kind, entity, fill, text).Severity = c.Severity
	}
}

// site finds what only several records show, or the site's own.
func (f *findings) site() {
	f.releases()
	site := f.facts.Site
	if site == nil {
		return
	}
	admins := map[string]bool{} // a person may have several keys
	for _, words := range site.Operators {
		if name, role, _ := strings.Cut(words, " "); role == "admin" {
			admins[name] = true
		}
	}
	if len(admins) == 1 {
		for name := range admins {
			f.add(fromRecords, "administrator-single", "site", nil,
				"only one person, "+name+", may administer the site")
		}
	}
	end, whose := endOf(site.Root), "the site's own authority"
	for _, a := range f.facts.Authorities {
		if !a.Expires.IsZero() && (end.IsZero() || a.Expires.Before(end)) {
			end, whose = a.Expires, "the authority of controller "+a.Name
		}
	}
	if !end.IsZero() {
		f.measure(fromRecords, "authority-expiring", "site", nil, f.daysUntil(end),
			whose+" ends on "+end.UTC().Format(time.DateOnly))
	}
}

// endOf returns when a certificate in PEM ends; zero if it is unreadable.
func endOf(certificate string) time.Time {
	if block, _ := pem.Decode([]byte(certificate)); block != nil {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			return c.NotAfter
		}
	}
	return time.Time{}
}

func (f *findings) daysUntil(end time.Time) float64 { return end.Sub(f.facts.Time).Hours() / 24 }

// releases finds hosts that were left behind by an update.
func (f *findings) releases() {
	if u := f.facts.Update; u != nil && u.State != api.Done && u.PausedBy == "" { // a pause may be forgotten
		return
	}
	versions := map[string][]images.Version{} // of each release, by its name
	for _, h := range f.facts.Hosts {
		if r := h.Software.Running; r != nil && h.Phase == api.InService &&
			!slices.Contains(versions[r.Name], r.Version) {
			versions[r.Name] = append(versions[r.Name], r.Version)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		if list := versions[name]; len(list) > 1 {
			slices.SortFunc(list, images.Version.Compare)
			f.add(fromRecords, "releases-differ", "site", nil,
				fmt.Sprintf("hosts run %d versions of %s, from %s to %s", len(list), name, list[0], list[len(list)-1]))
			return
		}
	}
}

func (f *findings) operators() {
	for _, o := range f.facts.Operators {
		entity := "operator/" + o.Fingerprint.Hex()
		f.wrong[Scope{fromRecords, entity}] = nil
		if o.Expires.IsZero() {
			continue
		}
		f.measure(fromRecords, "operator-certificate-expiring", entity, names{"OPERATOR": o.Name},
			f.daysUntil(o.Expires),
			"the certificate of "+o.Name+" ends on "+o.Expires.UTC().Format(time.DateOnly))
	}
}

func (f *findings) update() {
	u := f.facts.Update
	if u == nil {
		return
	}
	entity, fill := "update/"+u.ID, names{"UPDATE": u.ID}
	f.wrong[Scope{fromRecords, entity}] = nil
	to := "the update to " + u.Release.Name + " " + string(u.Release.Version)
	switch {
	case u.State == api.Paused && u.PausedBy == "":
		f.add(fromRecords, "update-paused", entity, fill, to+" is paused: "+u.Reason)
	case u.State == api.Running && u.Reason != "":
		f.add(fromRecords, "update-waiting", entity, fill, to+" waits: "+u.Reason)
	}
}

// controllers finds votes that are missing. A site of one or two controllers has none to spare, which is no fault.
func (f *findings) controllers() {
	status := f.facts.Store
	var silent []string
	for _, m := range status.Members {
		if m.State == api.Voter && !m.Silent.IsZero() {
			silent = append(silent, m.Name)
		}
	}
	if status.Fragile && len(silent) > 0 {
		f.add(fromStore, "quorum-at-risk", "site", nil, strings.Join(silent, ", ")+" does not answer: "+status.Reason)
	}
}

// backups finds that there is no recent copy of the site. Where copies are to leave the site, only those that did so
// count: the others are lost with the controllers.
func (f *findings) backups() {
	b := f.facts.Backup
	newest, where, trouble := b.Newest, "", b.Trouble
	if b.Target != "" || b.TargetTrouble != "" {
		newest, where, trouble = time.Time{}, " outside of the site", cmp.Or(b.TargetTrouble, b.Trouble)
		if b.Outside != nil {
			newest = b.Outside.Time
		}
	}
	text := "the last backup" + where + " is of " + newest.UTC().Format(time.DateOnly)
	if trouble != "" {
		text += ": " + trouble
	}
	switch {
	case !newest.IsZero():
		f.measure(fromBackups, "backup-old", "site", nil, -f.daysUntil(newest), text)
	case trouble != "": // else the first one is made within an hour
		f.add(fromBackups, "backup-old", "site", nil, "there is no backup"+where+" yet: "+trouble)
	}
}

package hub

import (
	"crypto/x509"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/appliance/trust"
	"roost/images"
)

// The disk of a retired controller still has a CA that the site's root has signed. The hub learns of such CAs from the
// site's reports, which can only add to its list. A stolen controller can report the other ones as retired first, so an
// admission with a new list replaces the hub's. A restored copy of a running site does the same by mistake, so an admin
// of the charter can also reset the list.

const maxRetired = 1000 // limit for one site

// checkRetired returns an error if a chain contains a retired CA of the site. s may be nil.
func (s *site) checkRetired(chain []*x509.Certificate) error {
	if s == nil || len(s.Retired) == 0 {
		return nil
	}
	for _, cert := range chain {
		if slices.Contains(s.Retired, trust.Fingerprint(cert.PublicKey)) {
			return &api.Problem{
				Kind: api.Denied, Code: api.CodeControllerRetired,
				// frozen: release 0.4 matches the words about the retirement
				Detail: "cannot trust this controller: it was retired from site " + s.name,
				Hint: "after a test of a restore, turn the copy off and run roost fleet readmit " + s.name +
					"; after a theft, forget the stolen controller and run roost site join directly at the site",
			}
		}
	}
	return nil
}

// showAdmission lets a controller verify that an admin has retired it. An admission has no unencrypted secret.
func showAdmission(c *call, _ *nothing) (*api.SignedDocument, error) { return c.site.Admission, nil }

// retire adds the CAs that a site has reported to its list.
func (h *Hub) retire(c *call, reported []images.Digest) error {
	s := c.site
	next := c.site.siteRecord
	next.Retired = slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.Retired, reported))))
	added := slices.DeleteFunc(slices.Clone(next.Retired), func(a images.Digest) bool {
		return slices.Contains(s.Retired, a)
	})
	if len(added) == 0 {
		return nil
	}
	if len(next.Retired) > maxRetired {
		return api.Invalid.Errorf("cannot accept report: the site has more than %d retired controllers", maxRetired)
	}
	by := *c
	by.action = "retire authority"
	return h.saveSite(c, s.id, next, h.audit(&by, "site/"+s.name, fmt.Sprint(added)))
}

// resetRetired returns the list of a site to that of its admission. The site's next report completes it again.
func (h *Hub) resetRetired(c *call, _ *nothing) (nothing, error) {
	s := c.site
	next := c.site.siteRecord
	if !slices.ContainsFunc(h.fleet.Charter.Admins, func(p api.Person) bool { return p.Key == c.person.Key }) {
		return nothing{}, &api.Problem{
			Kind: api.Denied, Detail: "cannot accept the retired controllers of site " + s.name + " as " +
				c.person.Name + ": it needs an admin of the fleet's charter",
			Hint: "roost hub charter lists those admins",
		}
	}
	next.Retired = charter.Content[api.Admission](s.Admission).Retired
	err := h.saveSite(c, s.id, next, h.audit(c, "site/"+s.name, fmt.Sprint("from ", s.Retired, " to ", next.Retired)))
	if err == nil {
		s.disconnect() // a site sends its report again only on a new link
	}
	return nothing{}, err
}

package config

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// keptDefaults returns networkDefaults for a replaced configuration. An omitted value is kept, because clients of
// earlier releases drop it. The legacy defaults are stored as those releases stored them, without a value.
func keptDefaults(want, have string) string {
	if want == spec.LegacyDefaults {
		return ""
	}
	return cmp.Or(want, have)
}

// legacyDeviations returns where the links of a configuration differ from what netplan makes of the same file.
func legacyDeviations(c *spec.Config) []spec.Deviation {
	if c.NetworkDefaults == spec.NetplanDefaults {
		return nil
	}
	return c.Deviations()
}

// legacyRisks describes the deviations of a link that may cause an outage. It returns "" if there are none.
func legacyRisks(deviations []spec.Deviation, link string) string {
	var risks []string
	for _, d := range deviations {
		if d.Link == link && d.Risk != "" {
			risks = append(risks, fmt.Sprintf("%s is %s, and %s with networkDefaults: netplan; %s",
				d.Field, d.Legacy, d.Netplan, d.Risk))
		}
	}
	return strings.Join(risks, "; ")
}

// netplanWarnings lists the omitted fields that change their meaning with the defaults. For a changed section with the
// legacy defaults, it lists those that differ from netplan.
func netplanWarnings(h *api.Host, have, next *spec.Config) (warnings []string) {
	was, is := have.NetworkDefaults == spec.NetplanDefaults, next.NetworkDefaults == spec.NetplanDefaults
	var links []string
	fields := map[string][]string{}
	for _, d := range next.Deviations() {
		var text string
		switch {
		case is && !was:
			text = fmt.Sprintf("%s from %s to %s", d.Field, d.Legacy, d.Netplan)
		case was && !is:
			text = fmt.Sprintf("%s from %s to %s", d.Field, d.Netplan, d.Legacy)
		case !is && !reflect.DeepEqual(toDocument(have.Network), toDocument(next.Network)):
			text = fmt.Sprintf("%s is %s instead of %s", d.Field, d.Legacy, d.Netplan)
		default:
			continue
		}
		if fields[d.Link] == nil {
			links = append(links, d.Link)
		}
		fields[d.Link] = append(fields[d.Link], text)
	}
	format := "With these defaults, %s changes %s."
	if was == is {
		format = "%s differs from netplan: %s. For netplan's meaning, set networkDefaults: netplan."
	}
	for _, link := range links {
		warnings = append(warnings, fmt.Sprintf(format, link, strings.Join(fields[link], ", ")))
	}
	if to := h.Software.Fallback; to != nil && !to.Declaration.Has(api.Netplan) &&
		next.NeedsNetplanSupport() && !have.NeedsNetplanSupport() {
		warnings = append(warnings, fmt.Sprintf("Until you undo this change, the site refuses a rollback to %s %s, "+
			"which does not support it.", to.Name, to.Version))
	}
	return warnings
}

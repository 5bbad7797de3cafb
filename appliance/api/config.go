package api

import (
	"cmp"
	"net/url"
	"strings"
)

// SettingsHeader is "all" in a request whose configuration has every setting that its author wants. Without it, a site
// keeps the omitted settings that release 0.4 does not have, because a client of that release drops them.
const SettingsHeader = "Roost-Settings"

// ConfigPlan is the effect that a change of the site's or a host's configuration would have.
type ConfigPlan struct {
	Revision int64            `json:"revision"` // revision that the change was compared with
	Hosts    []HostConfigPlan `json:"hosts"`    // effect on each host, sorted by name

	Changes  []FieldChange `json:"changes,omitempty"`  // changes that no host has, such as of the backup target
	Warnings []string      `json:"warnings,omitempty"` // warnings about the site; they do not block the change

	// Update that waits for its window and that the change releases. The change then needs confirmUpdate.
	Releases *ReleasedUpdate `json:"releases,omitempty"`
	// What the site or a host loses: a component, an application, a backup target, the last SSH key, or some or all of
	// the protection by the firewall or by disk encryption; or a setting of Kubernetes, or a bridge's stp: false, that
	// the request omits. The change then needs confirmRemoval.
	Removes []string `json:"removes,omitempty"`
	// Why the site would refuse the change from this caller, such as for its role. A reader's plan never has it.
	Refusal string `json:"refusal,omitempty"`

	// The distinct changes, restarts and warnings of the hosts; only in a compact plan.
	Effects *PlanEffects `json:"effects,omitempty"`
}

// DescribeRemovals returns the removals of the plan in words.
func (p *ConfigPlan) DescribeRemovals() string {
	words := map[string]string{
		"kubernetes": "Kubernetes", "ceph": "Ceph", "openstack": "OpenStack", "firewall": "the firewall",
		"authorizedKeys": "the last SSH key", "backup": "the current target of the site's backups",
		"backup.data":             "the current target of the backups of data",
		"firewall.enforce":        "the enforcement of the firewall",
		"diskEncryption":          "the encryption of new disks",
		"diskEncryption.required": "the requirement to encrypt new disks",

		"network.stp":                  "stp: false of a bridge (STP turns on)",
		"kubernetes.podSecurity":       "the admission of privileged pods (kubernetes.podSecurity)",
		"kubernetes.nodePortAddresses": "the limit on the addresses of NodePorts (kubernetes.nodePortAddresses)",
	}
	var text string
	for i, name := range p.Removes {
		switch {
		case i == 0:
		case i == len(p.Removes)-1:
			text += " and "
		default:
			text += ", "
		}
		if application, ok := strings.CutPrefix(name, "applications."); ok {
			words[name] = "the application " + Sanitize(application, 64)
		}
		text += cmp.Or(words[name], Sanitize(name, 64))
	}
	return text
}

// Query returns the URL query, with its question mark, that confirms the plan. It is empty if that needs none.
func (p *ConfigPlan) Query() string {
	query := url.Values{}
	if p.Releases != nil {
		query.Set("confirmUpdate", p.Releases.ID)
	}
	if len(p.Removes) > 0 {
		query.Set("confirmRemoval", strings.Join(p.Removes, ","))
	}
	if len(query) == 0 {
		return ""
	}
	return "?" + query.Encode()
}

// ReleasedUpdate is an update that a change of the update window lets continue.
type ReleasedUpdate struct {
	ID      string   `json:"id"`      // ID of the update
	Release string   `json:"release"` // name and version of its release
	Hosts   []string `json:"hosts"`   // names of the hosts that no longer wait, in rollout order
}

func (r *ReleasedUpdate) String() string {
	return "the update to " + r.Release + " no longer waits for its window, and restarts " + strings.Join(r.Hosts, ", ")
}

// Query returns the URL query, with its question mark, that confirms the update. It is empty if r is nil.
func (r *ReleasedUpdate) Query() string {
	if r == nil {
		return ""
	}
	return "?confirmUpdate=" + url.QueryEscape(r.ID)
}

// ByHosts groups hosts by line: it returns the distinct lines in order, and the names of the hosts that have each.
func (p *ConfigPlan) ByHosts(linesOf func(*HostConfigPlan) []string) (lines []string, hosts map[string][]string) {
	hosts = map[string][]string{}
	for i := range p.Hosts {
		for _, line := range linesOf(&p.Hosts[i]) {
			if hosts[line] == nil {
				lines = append(lines, line)
			}
			hosts[line] = append(hosts[line], p.Hosts[i].Name)
		}
	}
	return lines, hosts
}

// HostConfigPlan is the effect of a configuration change on one host.
type HostConfigPlan struct {
	ID      string        `json:"id"`                // host ID
	Name    string        `json:"name"`              // host name
	Changes []FieldChange `json:"changes,omitempty"` // settings that change on the host
	// Settings that the host overrides, so that the site's value does not apply.
	Overrides []string `json:"own,omitempty"`

	Removed  []string        `json:"removed,omitempty"`  // overrides that unset a value of the site
	Restarts []ConfigRestart `json:"restarts,omitempty"` // services that the change interrupts
	Warnings []string        `json:"warnings,omitempty"` // warnings about the host; they do not block the change

	Links []LinkStatus `json:"links,omitempty"` // the new links beside the actual ones, if they change
	// The host has rolled this configuration back, and tries it again although nothing changes.
	Retry bool `json:"retry,omitempty"`

	// References to the plan's effects. A compact plan has them in place of changes, restarts and warnings.
	Effects *EffectIndexes `json:"effects,omitempty"`
}

// ConfigRestart is a service that a configuration change restarts, reloads or stops.
type ConfigRestart struct {
	Unit string `json:"unit"` // systemd unit
	// Action on the unit.
	Action     string `json:"action" enum:"restart,reload,stop"`
	Interrupts string `json:"interrupts"` // impact on users
}

func (r ConfigRestart) String() string {
	return r.Action + " " + r.Unit + ", which interrupts " + r.Interrupts
}

// FieldChange is a change of one setting. Passwords are not shown.
type FieldChange struct {
	Field  string `json:"field"`            // path of the setting, such as kubernetes.kubelet.maxPods
	Before any    `json:"before,omitempty"` // old value; absent if it was not set
	After  any    `json:"after,omitempty"`  // new value; absent if it is no longer set
}

// FollowRequest names the overrides of a host that are reset to the site's values.
type FollowRequest struct {
	// Paths of settings; a group includes all of its settings, and "all" means every override.
	Fields []string `json:"fields"`
}

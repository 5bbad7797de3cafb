package api

// ConfigPlan is what a change of the site's configuration, or of one host's, means for the hosts.
type ConfigPlan struct {
	Revision int64            `json:"revision"` // of the configuration that the change was compared with
	Hosts    []HostConfigPlan `json:"hosts"`    // in the order of their names

	Changes  []FieldChange `json:"changes,omitempty"`  // of what only the site has: the backup target
	Warnings []string      `json:"warnings,omitempty"` // about the site; they do not prevent the change
}

// ByHosts returns each of the lines that the hosts of a plan have once, in order, and the names of the hosts of each.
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

// HostConfigPlan is what changes on one host.
type HostConfigPlan struct {
	ID      string        `json:"id"`
	Name    string        `json:"name"`
	Changes []FieldChange `json:"changes,omitempty"`
	// fields in which the host keeps a value of its own, whatever the site's
	Own []string `json:"own,omitempty"`

	Removed  []string        `json:"removed,omitempty"` // those of Own that the site sets and the host does not have
	Restarts []ConfigRestart `json:"restarts,omitempty"`
	Warnings []string        `json:"warnings,omitempty"` // they do not prevent the change
}

// ConfigRestart is a service that a change of configuration restarts, reloads or stops.
type ConfigRestart struct {
	Unit       string `json:"unit"`
	Action     string `json:"action"`     // restart, reload or stop
	Interrupts string `json:"interrupts"` // what users notice
}

func (r ConfigRestart) String() string {
	return r.Action + " " + r.Unit + ", which interrupts " + r.Interrupts
}

// FieldChange is another value of one field, without passwords.
type FieldChange struct {
	Field  string `json:"field"`            // with the groups it is in: kubernetes.kubelet.maxPods
	Before any    `json:"before,omitempty"` // absent when the field was not set
	After  any    `json:"after,omitempty"`  // absent when the field is no longer set
}

// FollowRequest names fields in which a host gives up its own value for the site's.
type FollowRequest struct {
	// as in [HostConfigPlan]; a group stands for all that is in it, and all for everything
	Fields []string `json:"fields"`
}

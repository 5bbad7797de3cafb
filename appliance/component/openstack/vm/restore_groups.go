package vm

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
)

// restoreGroups returns the IDs of the site's security groups by the saved ones. It creates those of the saved ports
// that the default project does not have. They remain if the restore fails.
func (r *restoration) restoreGroups(ctx context.Context) (ids map[string]string, err error) {
	var used []string
	for _, p := range r.saved.Ports {
		used = append(used, p.Groups...)
	}
	slices.Sort(used)
	if r.saved.OtherProject {
		r.saved.qualifyNames()
	}
	present, err := r.presentGroups(ctx, used)
	if err != nil {
		return nil, err
	}
	ids = map[string]string{}
	for _, id := range slices.Concat(used, slices.Collect(maps.Keys(r.saved.Names))) { // rules may name further groups
		if matches := r.saved.match(id, present); len(matches) == 1 {
			ids[id] = matches[0]
		}
	}
	var missing []string
	for _, id := range slices.Compact(used) {
		_, hasRules := r.saved.Groups[id]
		switch matches := r.saved.match(id, present); {
		case len(matches) == 0 && hasRules:
			missing = append(missing, id)
		case len(matches) != 1:
			r.in.Note(fmt.Sprintf("the VM is without its security group %s, of which the default project has none, or "+
				"several", r.saved.nameOf(id)))
		}
	}
	return ids, r.createGroups(ctx, missing, ids)
}

// qualifyNames adds the VM's project to the saved names. A security group of the default project that has the same
// name, such as default, has other rules and members.
func (s *saved) qualifyNames() {
	for id, name := range s.Names {
		s.Names[id] = fmt.Sprintf("%s-%.8s", name, s.Server.Project)
	}
}

// presentGroups returns the security groups of the default project. It first creates Roost's own, if that is used and
// the backup does not have its rules.
func (r *restoration) presentGroups(ctx context.Context, used []string) ([]resource, error) {
	isOwn := func(id string) bool { return r.saved.Names[id] == securityGroup }
	if r.saved.Groups == nil && slices.ContainsFunc(used, isOwn) {
		if _, err := r.securityGroups(ctx); err != nil {
			return nil, err
		}
	}
	var page struct {
		Groups []resource `json:"security_groups"`
	}
	err := r.get(ctx, neutron, "security-groups?project_id="+r.site.Project(), &page)
	return page.Groups, err
}

// createGroups creates saved security groups, and adds them to ids. Each gets its name last, so that a later restore
// does not take an incomplete one for it.
func (r *restoration) createGroups(ctx context.Context, missing []string, ids map[string]string) (err error) {
	for _, id := range missing { // first all of them, because their rules may name each other
		ids[id], err = r.createEmptyGroup(ctx, r.saved.Groups[id])
		if err != nil {
			return err
		}
	}
	for _, id := range missing {
		if rules := r.rulesOf(id, ids); len(rules) > 0 {
			err := r.post(ctx, neutron, "security-group-rules", object{"security_group_rules": rules}, nil)
			if err != nil {
				return err
			}
		}
		settings := object{"name": r.saved.Names[id], "description": r.saved.Groups[id].Description}
		err := r.send(ctx, neutron, http.MethodPut, "security-groups/"+ids[id], object{"security_group": settings}, nil)
		if err != nil {
			return err
		}
	}
	return nil
}

// createEmptyGroup creates a marked security group without neutron's default rules.
func (r *restoration) createEmptyGroup(ctx context.Context, g savedGroup) (id string, err error) {
	request := object{"name": "incomplete-" + r.operation, "description": r.mark()}
	if g.Stateful != nil && !*g.Stateful {
		request["stateful"] = false
	}
	var response struct {
		Group struct {
			ID    string
			Rules []resource `json:"security_group_rules"`
		} `json:"security_group"`
	}
	err = r.post(ctx, neutron, "security-groups", object{"security_group": request}, &response)
	for _, rule := range response.Group.Rules {
		err = cmp.Or(err, r.remove(ctx, neutron, "security-group-rules/"+rule.ID))
	}
	return response.Group.ID, err
}

// rulesOf returns the requests for the rules of a saved group. It omits a rule whose peers the site does not have,
// which would otherwise admit everybody. It also omits duplicates, which neutron refuses, although concurrent requests
// can create them.
func (r *restoration) rulesOf(id string, ids map[string]string) (rules []object) {
	seen := map[string]bool{}
	for _, saved := range r.saved.Groups[id].Rules {
		remote, _ := saved["remote_group_id"].(string)
		if remote != "" && ids[remote] == "" || saved["remote_address_group_id"] != nil {
			r.in.Note("the new security group " + r.saved.nameOf(id) +
				" is without a rule for a group that the site does not have")
			continue
		}
		rule := object{"security_group_id": ids[id]}
		if remote != "" {
			rule["remote_group_id"] = ids[remote]
		}
		for _, key := range []string{
			"direction", "ethertype", "protocol", "port_range_min", "port_range_max", "remote_ip_prefix",
		} {
			if saved[key] != nil {
				rule[key] = saved[key]
			}
		}
		effect := fmt.Sprint(rule) // it sorts the keys
		if seen[effect] {
			continue
		}
		seen[effect] = true
		if saved["description"] != nil {
			rule["description"] = saved["description"]
		}
		rules = append(rules, rule)
	}
	return rules
}

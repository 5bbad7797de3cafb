package fault

// firewallAudit announces the enforcement of a firewall whose mode nobody has chosen.
func (f *collector) firewallAudit() {
	if text := f.facts.FirewallAudit; text != "" {
		f.add(fromRecords, "firewall-audit", "site", nil, text)
	}
}

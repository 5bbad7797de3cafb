package group

// Halt stops this host's instances without an order, for a shutdown that the site cannot direct.
func (a *Agent) Halt() {
	for _, r := range a.runners {
		if s := r.snapshot(); s.runs() && !s.Order.Stop {
			s.Order.Stop = true
			r.accept(s.Order)
		}
	}
}

package host

// TakeOver resets the heartbeat timers after a failover or switchover, because hosts were reporting to another
// controller.
func (m *Manager) TakeOver() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.reports)
	clear(m.contacts)
	m.started = m.config.Now()
	m.flushed = m.config.Now()
}

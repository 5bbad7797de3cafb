package enroll

// TakeOver resets the last-seen times after a failover or switchover, because machines were contacting another
// controller.
func (m *Manager) TakeOver() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.lastSeen)
}

package host

// TakeOver begins anew to measure how long hosts are silent. Until now they reported to another controller.
func (m *Manager) TakeOver() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.heard)
	clear(m.contacts)
	m.started, m.noted = m.config.Now(), m.config.Now()
}

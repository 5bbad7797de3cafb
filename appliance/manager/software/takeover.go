package software

// TakeOver resets the hosts' progress timers. It is called when this controller becomes active.
func (m *Manager) TakeOver() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.progress)
}

package proxy

// Probed reports whether the first probe of every upstream address has succeeded or failed.
func (rt *Router) Probed() bool {
	return rt.staticPool.monitor.probed() && rt.leasedPool.monitor.probed()
}

func (m *addrMonitor) probed() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, addr := range m.addrs {
		if addr.unreachable.Load() && !addr.loggedUnreachable.Load() {
			return false
		}
	}
	return true
}

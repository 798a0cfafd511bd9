package proxy

// Probed reports whether the first probe of every upstream address has succeeded or failed.
func (rt *Router) Probed() bool { return rt.fixed.lines.probed() && rt.outward.lines.probed() }

func (l *lines) probed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, n := range l.known {
		if n.away.Load() && !n.told.Load() {
			return false
		}
	}
	return true
}

package modules

// PauseRelays hands no more events over until ResumeRelays. What is under way is finished. Other nodes that share a module's
// database take over this node's events.
func (h *Host) PauseRelays() {
	for _, o := range h.outboxes {
		o.SetDraining(true)
	}
}

// ResumeRelays hands over again, at once.
func (h *Host) ResumeRelays() {
	for _, o := range h.outboxes {
		o.SetDraining(false)
	}
}

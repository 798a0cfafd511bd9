package lease

// Len returns the number of leases, without tombstones.
func (t *Table) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.owners.live
}

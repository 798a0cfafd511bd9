package limit

// Counts describes the table of a RateLimiter: its used and total slots, and the keys that were evicted before their bucket had refilled.
type Counts struct {
	Keys, Capacity int
	Forgotten      uint64
}

// Counts adds up the shards.
func (r *RateLimiter) Counts() (all Counts) {
	for i := range r.shards {
		s := &r.shards[i]
		s.mu.Lock()
		for _, b := range s.slots {
			if b.hash != 0 {
				all.Keys++
			}
		}
		all.Capacity += len(s.slots)
		all.Forgotten += s.earlyEvictions
		s.mu.Unlock()
	}
	return all
}

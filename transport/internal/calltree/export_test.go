package calltree

import "time"

// Rate says how many requests every route measures.
type Rate struct {
	Burst, Interval, PerCall time.Duration
}

// Shipped is the rate of a real node.
var Shipped = Rate{burst, interval, perCall}

// Set makes r the rate of all routes. No request may run meanwhile.
func (r Rate) Set() { burst, interval, perCall = r.Burst, r.Interval, r.PerCall }

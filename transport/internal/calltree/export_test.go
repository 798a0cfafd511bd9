package calltree

import "time"

// SetRate changes how many requests every route measures, and returns what undoes that. No request may run meanwhile.
func SetRate(inARow int, thenOneIn time.Duration) (undo func()) {
	b, i := burst, interval
	burst, interval = time.Duration(inARow), thenOneIn
	return func() { burst, interval = b, i }
}

// Burst and Interval are the rate of a real node.
var Burst, Interval = int(burst), interval

package reconcile

import "time"

type Comparison struct {
	Since     time.Time
	Step      string
	Checked   int
	Reached   time.Time
	Corrected int
}

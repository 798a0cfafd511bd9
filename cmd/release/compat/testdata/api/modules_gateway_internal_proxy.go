package proxy

import "time"

type Breaker string

type Instance struct {
	Address  string
	Version  string
	Weight   int
	InFlight int
	Failures int
	Here     bool
	Last     bool
	Away     bool
	Pulled   bool
	Breaker  Breaker
	Until    time.Time
}

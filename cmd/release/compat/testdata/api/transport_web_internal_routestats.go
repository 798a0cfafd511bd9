package routestats

import "holon/transport/contract"
import "time"

type Count struct {
	Route      string
	Requests   uint64
	Errors     uint64
	Took       time.Duration
	ProxyRoute string
}

type RouteSamples struct {
	Method   string
	Route    string
	Module   string
	Requests uint64
	Good     []Sample
	Failed   []Sample
	Largest  Sample
}

type Sample struct {
	Time   time.Time
	Status int
	Took   time.Duration
	Tree   contract.Tree
}

type Traffic struct {
	Method    string
	Route     string
	Requests  uint64
	PerSecond float64
	Errors    uint64
	InFlight  int
	P50       float64
	P99       float64
}

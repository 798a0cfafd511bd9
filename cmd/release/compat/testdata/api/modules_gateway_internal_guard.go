package guard

import "holon/modules/gateway/internal/limit"

type Crowd struct {
	Target   string
	Limit    int
	InFlight int
	Queued   int
	Shed     uint64
}

type Rule struct {
	Policy    limit.Policy
	For       []string
	ByAddress bool
}

package edge

import (
	"fmt"
	"runtime"

	"holon/modules/gateway/internal/guard"
	"holon/modules/gateway/internal/limit"
)

// For which targets a gateway looks after itself.
const (
	ShedServices = "services"
	ShedNode     = "node"
	ShedAll      = "all"
	ShedNone     = "none"
)

// newGuard also returns the pulse of a node that protects itself, nil for one that does not.
func newGuard(p Params) (*guard.Guard, *runQueueProbe, error) {
	counts, err := guard.NewMetrics(p.Metrics)
	if err != nil {
		return nil, nil, fmt.Errorf("register metrics of the gateway: %w", err)
	}
	in := guard.Params{Keys: p.MaxClients, Gateways: gateways(p.Cluster), Client: p.Trusted.ClientAddr, Metrics: counts}
	var beat *runQueueProbe
	if p.Shed != ShedNone {
		in.Crowd, in.Modules = crowd(), p.Shed == ShedAll
	}
	if p.Shed == ShedNode || p.Shed == ShedAll {
		in.Node = limit.NewNode(runtime.GOMAXPROCS(0), func() { beat.trigger() })
		beat = newRunQueueProbe(in.Node.NextRound)
	}
	g, err := guard.New(in)
	return g, beat, err
}

// crowd begins with more than most targets need at once, and learns: a limit that has to grow first would refuse a crowd
// that can be served.
func crowd() *limit.Params {
	p := limit.DefaultParams()
	p.Start = 256
	return &p
}

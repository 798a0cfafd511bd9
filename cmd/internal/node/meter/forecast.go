package meter

import (
	"slices"
	"time"

	"holon/transport/contract"
)

// crossing is what a call to another node costs beside the round trip: encoding, system calls, and waking a goroutine on each side.
// TestForecast in cmd/systemtest measures it.
const crossing = 350 * time.Microsecond

// Plan is a placement to forecast.
type Plan struct {
	// Nodes has the modules of each node, the gateway's first. A module that is on none counts as on the first.
	Nodes [][]string
	RTT   time.Duration
}

func (p Plan) crosses(b contract.Branch) bool {
	node := func(module string) int {
		return max(slices.IndexFunc(p.Nodes, func(modules []string) bool { return slices.Contains(modules, module) }), 0)
	}
	return node(string(b.Caller)) != node(b.Module())
}

// added replays the calls of a request or a handler, and returns how much later it ends with the plan. That is negative if it ends earlier.
// The caller's own work between the calls keeps its time, and each call moves by as much as the last of those that it waits for.
func (p Plan) added(t contract.Tree) time.Duration {
	ends := make([]time.Duration, len(t.Calls))
	moved := func(upTo int, awaited func(contract.Branch) bool) time.Duration {
		var was, now time.Duration
		for i, b := range t.Calls[:upTo] {
			if awaited(b) {
				was, now = max(was, b.Start+b.Took), max(now, ends[i])
			}
		}
		return now - was
	}
	var counted time.Duration // for the calls that did not fit in the tree, and so have no start or end
	for i, b := range t.Calls {
		longer := p.added(b.Inside) - (b.Took - b.Served)
		if p.crosses(b) {
			longer += p.RTT + crossing
		}
		if b.Goroutine == 0 || i > 0 && b.WaitsFor(t.Calls[i-1]) {
			counted += longer * time.Duration(b.Again)
		}
		ends[i] = b.Start + moved(i, b.WaitsFor) + b.Took + longer
	}
	return counted + moved(len(t.Calls), func(contract.Branch) bool { return true })
}

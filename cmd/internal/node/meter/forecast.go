package meter

import (
	"slices"
	"time"

	"holon/transport/contract"
)

// remoteCallOverhead is what a call to another node costs beside the round trip: encoding, system calls, and waking a goroutine on each side.
// TestForecast in cmd/systemtest measures it.
const remoteCallOverhead = 350 * time.Microsecond

// Plan is a placement to forecast.
type Plan struct {
	// Nodes has the modules of each node, the gateway's first. A module that is on none counts as on the first.
	Nodes [][]string
	RTT   time.Duration
}

func (p Plan) isRemote(b contract.Branch) bool {
	node := func(module string) int {
		return max(slices.IndexFunc(p.Nodes, func(modules []string) bool { return slices.Contains(modules, module) }), 0)
	}
	return node(string(b.Caller)) != node(b.Module())
}

// addedLatency replays the calls of a request or a handler, and returns how much later it ends with the plan. That is negative if it ends earlier.
// The caller's own work between the calls keeps its time, and each call moves by as much as the last of those that it waits for.
func (p Plan) addedLatency(t contract.Tree) time.Duration {
	ends := make([]time.Duration, len(t.Calls))
	shift := func(upTo int, awaited func(contract.Branch) bool) time.Duration {
		var measuredEnd, forecastEnd time.Duration
		for i, b := range t.Calls[:upTo] {
			if awaited(b) {
				measuredEnd, forecastEnd = max(measuredEnd, b.Start+b.Took), max(forecastEnd, ends[i])
			}
		}
		return forecastEnd - measuredEnd
	}
	var omittedExtra time.Duration // for the calls that did not fit in the tree, and so have no start or end
	for i, b := range t.Calls {
		extra := p.addedLatency(b.Inside) - (b.Took - b.Served)
		if p.isRemote(b) {
			extra += p.RTT + remoteCallOverhead
		}
		if b.Goroutine == 0 || i > 0 && b.WaitsFor(t.Calls[i-1]) {
			omittedExtra += extra * time.Duration(b.Again)
		}
		ends[i] = b.Start + shift(i, b.WaitsFor) + b.Took + extra
	}
	return omittedExtra + shift(len(t.Calls), func(contract.Branch) bool { return true })
}

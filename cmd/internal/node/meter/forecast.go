package meter

import (
	"slices"
	"time"

	"holon/transport/runtime/calls/callctx"
)

// remoteCallOverhead is the cost of a remote call in addition to the round trip: encoding, system calls, and waking a goroutine on
// each side. TestForecast in cmd/systemtest measures it.
const remoteCallOverhead = 350 * time.Microsecond

// AssumedModuleLayout is a hypothetical assignment of modules to nodes, for which latency is forecast.
type AssumedModuleLayout struct {
	// Nodes lists the modules of each node, the gateway's node first. A module that is not listed counts as being on the first node.
	Nodes [][]string
	RTT   time.Duration
}

// isRemote reports whether a call would cross the network, given the assumed assignment of modules to nodes.
func (p AssumedModuleLayout) isRemote(b callctx.Branch) bool {
	node := func(module string) int {
		return max(slices.IndexFunc(p.Nodes, func(modules []string) bool { return slices.Contains(modules, module) }), 0)
	}
	return node(b.Caller) != node(b.Module())
}

// forecastExtraLatency forecasts how much longer a request would take with the assumed assignment of modules to nodes. The result is negative
// if the request would be faster.
//
// The caller's own work between calls is assumed to take the same time. A call that waits for earlier calls is delayed as much as the
// end of the last of them.
func (p AssumedModuleLayout) forecastExtraLatency(t callctx.Tree) time.Duration {
	ends := make([]time.Duration, len(t.Calls))
	shift := func(upTo int, awaited func(callctx.Branch) bool) time.Duration {
		var measuredEnd, forecastEnd time.Duration
		for i, b := range t.Calls[:upTo] {
			if awaited(b) {
				measuredEnd, forecastEnd = max(measuredEnd, b.Start+b.Took), max(forecastEnd, ends[i])
			}
		}
		return forecastEnd - measuredEnd
	}
	var omittedExtra time.Duration // for calls that were only counted, because the tree was full
	for i, b := range t.Calls {
		extra := p.forecastExtraLatency(b.Inside) - (b.Took - b.Served)
		if p.isRemote(b) {
			extra += p.RTT + remoteCallOverhead
		}
		if b.Goroutine == 0 || i > 0 && b.WaitsFor(t.Calls[i-1]) {
			omittedExtra += extra * time.Duration(b.Again)
		}
		ends[i] = b.Start + shift(i, b.WaitsFor) + b.Took + extra
	}
	return omittedExtra + shift(len(t.Calls), func(callctx.Branch) bool { return true })
}

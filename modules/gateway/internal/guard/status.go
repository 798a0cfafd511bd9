package guard

import (
	"slices"
	"strings"
	"sync/atomic"

	"holon/modules/gateway/internal/limit"
	"holon/modules/gateway/runtime/gatewaystatus"
	"holon/transport/capacity"
)

// rejectionCounts counts the requests that a rate limit rejected, and those that were shed under overload.
type rejectionCounts struct{ limited, shed atomic.Uint64 }

func (g *Guard) rejectionsFor(name string) *rejectionCounts {
	if r, ok := g.rejections.Load(name); ok {
		return r.(*rejectionCounts)
	}
	r, _ := g.rejections.LoadOrStore(name, new(rejectionCounts))
	return r.(*rejectionCounts)
}

// RateLimitedCount returns the number of rate-limited requests for the named route.
func (g *Guard) RateLimitedCount(name string) uint64 { return g.rejectionsFor(name).limited.Load() }

// OverloadRejectionCount returns how many requests were rejected because a backend was overloaded. target is "module:NAME" or
// "service:NAME".
func (g *Guard) OverloadRejectionCount(target string) uint64 {
	return g.rejectionsFor(target).shed.Load()
}

// RemoveService deletes the limiter and the counters of a proxied route that no longer exists.
func (g *Guard) RemoveService(service string) {
	g.limiters.Delete("service:" + service)
	g.rejections.Delete("service:" + service)
	g.rejections.Delete(service)
}

// ConcurrencyStates returns the current load and the concurrency limit of each module or service that has had a request, sorted by
// name. It adds an entry "node" if requests are waiting for this process's CPU, or were rejected for lack of it.
func (g *Guard) ConcurrencyStates() []gatewaystatus.Crowd {
	out := []gatewaystatus.Crowd{}
	if n := g.params.Node; n != nil {
		if s := n.State(); s.Limit > 0 || s.Shed > 0 {
			out = append(out, gatewaystatus.Crowd{Target: "node", Limit: s.Limit, InFlight: s.InFlight, Queued: s.Queued, Shed: s.Shed})
		}
	}
	g.limiters.Range(func(name, c any) bool {
		s := c.(*limit.ConcurrencyLimiter).State()
		out = append(out, gatewaystatus.Crowd{Target: name.(string), Limit: s.Limit, InFlight: s.InFlight, Queued: s.Queued, Shed: g.OverloadRejectionCount(name.(string))})
		return true
	})
	slices.SortFunc(out, func(a, b gatewaystatus.Crowd) int { return strings.Compare(a.Target, b.Target) })
	return out
}

// CapacityUsage returns how much of each concurrency limit is in use, for the capacity metrics. It covers this node, and each module or
// service that has had a request.
func (g *Guard) CapacityUsage() (all []capacity.Use) {
	if n := g.params.Node; n != nil {
		waiting, round := n.QueueLengthAndBatchSize()
		all = append(all, capacity.Use{Resource: "requests", Name: "node", Used: waiting, Limit: round})
	}
	g.limiters.Range(func(name, c any) bool {
		s := c.(*limit.ConcurrencyLimiter).State()
		all = append(all, capacity.Use{Resource: "requests", Name: name.(string), Used: s.InFlight + s.Queued, Limit: s.Limit})
		return true
	})
	return all
}

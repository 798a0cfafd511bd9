// Package inject implements the faults of the command chaos that act inside a node: [Repeat] and [Reorder]. They are middleware, and
// do only what a crash or a retry may do in production at any time.
//
// Chaos passes the faults to each node with [FormatFaultsFlag]. Only the hidden command fleet-node installs them, with
// [WrapModulesWithFaults].
package inject

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/go-kit/kit/endpoint"

	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

const (
	// Repeat is the fault that runs event handlers and idempotent methods twice. That includes the work that a handler does before its
	// transaction. Only one of its two transactions commits.
	Repeat = "repeat"
	// Reorder is the fault that delays some events, so that events with other ordering keys overtake them.
	Reorder = "reorder"
	// FlagName is the flag that passes the faults to a node's process.
	FlagName = "inside"
)

const (
	// Events are delayed only during the first delayWindow of each delayCycle. In the remaining time, subscribers that process events
	// one at a time can catch up.
	delayCycle, delayWindow = 3 * time.Second, time.Second
	minDelay, delayRange    = 200 * time.Millisecond, 400 * time.Millisecond
	// firstEventExtraDelay is added to the delay of each topic's first event. This ensures that rare events are reordered even in a
	// short test on a slow machine.
	firstEventExtraDelay = 1500 * time.Millisecond
	// maxRepeatedCallDuration excludes slow calls from being repeated. Repeating a long poll would make the caller time out.
	maxRepeatedCallDuration = 250 * time.Millisecond
)

// FaultTargets lists what a kind of fault can be injected into. It returns the sorted names of the subscribers. For Repeat, it appends the
// idempotent methods that modules may call.
func FaultTargets(all []kernel.Module, kind string) []string {
	var subscribers, methods []string
	for _, m := range all {
		if m.Name == "gateway" || m.Name == "registry" { // middleware does not wrap these modules
			continue
		}
		for _, s := range m.Subscribers {
			subscribers = append(subscribers, s.Name)
		}
		for _, info := range m.Contract.Infos() {
			if kind == Repeat && info.Idempotent && !slices.Equal(info.Callers, []contract.Caller{contract.Node}) {
				methods = append(methods, info.Name)
			}
		}
	}
	slices.Sort(subscribers)
	slices.Sort(methods)
	return append(subscribers, methods...)
}

// FormatFaultsFlag returns the flag that passes a seed and faults to a node. A fault has a form such as "repeat", "repeat:payment" or
// "reorder:payment.charges".
func FormatFaultsFlag(seed uint64, faults []string) string {
	return "--" + FlagName + "=" + strings.Join(append([]string{strconv.FormatUint(seed, 10)}, faults...), ",")
}

// WrapModulesWithFaults returns the modules with middleware that injects faults. flagValue lists the random seed and the faults, such
// as "1,repeat:order".
func WrapModulesWithFaults(all []kernel.Module, flagValue string) ([]kernel.Module, error) {
	faults := strings.Split(flagValue, ",")
	seed, err := strconv.ParseUint(faults[0], 10, 64)
	if err != nil {
		return nil, fmt.Errorf("--%s takes a seed and faults, such as 1,repeat:order: %w", FlagName, err)
	}
	selectedTargets := func(kind string) []string {
		return slices.DeleteFunc(FaultTargets(all, kind), func(target string) bool {
			module, _, _ := strings.Cut(target, ".")
			return !slices.Contains(faults, kind) && !slices.Contains(faults, kind+":"+module) && !slices.Contains(faults, kind+":"+target)
		})
	}
	repeated, reordered := selectedTargets(Repeat), selectedTargets(Reorder)
	return kernel.Middleware{
		Calls:  []endpoint.Middleware{repeatCalls(repeated)},
		Events: []message.HandlerMiddleware{limitToSubscribers(reordered, delayEvents(seed)), limitToSubscribers(repeated, events.Repeat)},
	}.Wrap(all...), nil
}

// limitToSubscribers applies a middleware to the events of some subscribers.
func limitToSubscribers(subscribers []string, middleware message.HandlerMiddleware) message.HandlerMiddleware {
	return func(next message.HandlerFunc) message.HandlerFunc {
		wrapped := middleware(next)
		return func(m *message.Message) ([]*message.Message, error) {
			if slices.Contains(subscribers, message.HandlerNameFromCtx(m.Context())) {
				return wrapped(m)
			}
			return next(m)
		}
	}
}

// delayEvents returns middleware that delays a random selection of events. Events with the same ordering key stay in order, because
// the relay delivers them one at a time.
func delayEvents(seed uint64) message.HandlerMiddleware {
	return func(next message.HandlerFunc) message.HandlerFunc {
		var mu sync.Mutex
		var cycleStart time.Time
		random, seenTopics := rand.New(rand.NewPCG(seed, 0)), make(map[string]bool)
		return func(m *message.Message) ([]*message.Message, error) {
			mu.Lock()
			if time.Since(cycleStart) > delayCycle {
				cycleStart = time.Now()
			}
			delayed, pause := time.Since(cycleStart) < delayWindow && random.IntN(2) == 0, minDelay+time.Duration(random.Int64N(int64(delayRange)))
			if topic := m.Metadata.Get("type"); !seenTopics[topic] {
				seenTopics[topic], delayed, pause = true, true, pause+firstEventExtraDelay
			}
			mu.Unlock()
			if delayed {
				_ = wake.Sleep(m.Context(), pause) // the handler sees the end of the context too
			}
			return next(m)
		}
	}
}

// repeatCalls returns middleware that repeats each successful call of the given methods, as if the reply had been lost. The caller
// normally gets the second reply. It gets the first reply if the repetition fails with one of harmlessCodes.
func repeatCalls(methods []string) endpoint.Middleware {
	return func(next endpoint.Endpoint) endpoint.Endpoint {
		return func(ctx context.Context, request any) (any, error) {
			began := time.Now()
			first, err := next(ctx, request)
			if err != nil || time.Since(began) > maxRepeatedCallDuration || !slices.Contains(methods, rpc.CallOf(ctx).Method) {
				return first, err
			}
			unmetered, _ := callctx.WithJournal(ctx, began) // otherwise the meter would count the method's own calls twice
			second, err := next(unmetered, request)
			if err != nil && slices.Contains(harmlessCodes, status.CodeOf(err)) {
				return first, nil
			}
			return second, err
		}
	}
}

// harmlessCodes are the errors of a repeated call that do not indicate a defect. For example, a repeated delete returns NotFound. The
// other codes can come from another injected fault or from a limit.
var harmlessCodes = []status.Code{status.NotFound, status.Unavailable, status.DeadlineExceeded, status.Canceled, status.Exhausted}

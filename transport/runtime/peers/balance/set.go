package balance

import (
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-kit/kit/sd"

	"holon/transport/runtime/peers/rendezvous"
	"holon/transport/runtime/wake"
)

const (
	// failuresToEject is how many consecutive failures eject an instance.
	failuresToEject = 5
	// maxProbeDuration is how long one test call to an ejected instance blocks further test calls. The limit is needed because the
	// call may be a stream that stays silent for hours.
	maxProbeDuration = 30 * time.Second
)

// ejectionBackoff gives the length of an ejection, which doubles each time that the instance fails again.
var ejectionBackoff = wake.Backoff{Min: time.Second, Max: 30 * time.Second}

// These ranks order instances by health. The set picks an instance of the lowest rank that is available.
const (
	rankReady = iota
	rankDraining
	rankEjected
	rankUnreachable
)

// Params configure a Set.
type Params struct {
	// Factory creates the endpoint of an instance, and a closer for when the instance is removed. It runs under the set's lock, so it
	// must not dial.
	Factory sd.Factory
	// Self is the instance ID of this process, which the set leaves out so that it never picks itself. It may be empty.
	Self string
	// Ejected is called when a failing instance is taken out of rotation, with the length of that pause. It runs outside the set's
	// lock, and may be nil.
	Ejected func(Instance, time.Duration)
	// Away connects the set to health checks outside this package. It is called once for each instance, and returns a flag that is
	// true while those checks cannot reach the instance. The set then picks the instance last, and sends it no test calls. Both the
	// function and its result may be nil.
	Away func(Instance) *atomic.Bool
	// Version returns the software version that an instance runs, so that a canary release can split traffic by version. It is called
	// once for each instance, and may be nil.
	Version func(Instance) string
	// Group joins several sets whose instances can replace each other. At most half of all their instances are then ejected for
	// failing. It is nil for an independent set.
	Group *Group
}

// Group limits how many failing instances are taken out of rotation (ejected) across several sets: at most half of all their
// instances.
type Group struct{ total, ejected atomic.Int64 }

// Set holds the instances of one module or service, and picks one for each call. It is safe for concurrent use.
type Set struct {
	params Params

	mu      sync.Mutex
	entries []*Entry
	random  *rand.Rand
	// changed is signaled when an instance may have become available.
	changed wake.Signal
}

// NewSet returns a set without instances.
func NewSet(p Params) *Set {
	if p.Group == nil {
		p.Group = new(Group)
	}
	return &Set{params: p, random: newRandom()}
}

// Update replaces the set's instances. Each is given as text, such as "<node>~<boot>@<addr>;<state>". An instance that stays keeps its
// state.
//
// Update returns an error for each instance that it had to skip. It also returns the closers of the removed instances, whose Close may
// wait for running calls.
func (s *Set) Update(instances []string) (closers []io.Closer, errs []error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	kept := make([]*Entry, 0, len(instances))
	for _, text := range instances {
		in, err := Parse(text)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if in.ID == s.params.Self {
			continue
		}
		at := slices.IndexFunc(s.entries, func(e *Entry) bool { return e.instance.ID == in.ID && e.instance.Addr == in.Addr })
		if at >= 0 {
			s.entries[at].instance = in
			kept = append(kept, s.entries[at])
			continue
		}
		e := &Entry{set: s, instance: in}
		if e.endpoint, e.closer, err = s.params.Factory(text); err != nil {
			errs = append(errs, err)
			continue
		}
		if s.params.Away != nil {
			e.unreachable = s.params.Away(in)
		}
		if s.params.Version != nil {
			e.version = s.params.Version(in)
		}
		kept = append(kept, e)
	}
	for _, e := range s.entries {
		if !slices.Contains(kept, e) {
			e.endEjection()
			e.removed = true
			if e.closer != nil {
				closers = append(closers, e.closer)
			}
		}
	}
	s.params.Group.total.Add(int64(len(kept) - len(s.entries)))
	s.entries = kept
	s.changed.Send()
	return closers, errs
}

// Changed returns a channel that is closed when an instance may have become available. Call it before Pick, so that no change is
// missed.
func (s *Set) Changed() <-chan struct{} { return s.changed.Next() }

// Instances returns all instances of the set.
func (s *Set) Instances() []Instance {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]Instance, len(s.entries))
	for i, e := range s.entries {
		out[i] = e.instance
	}
	return out
}

// Pick chooses an instance that is not in exclude, and begins a call on it, which the caller ends with Done. It returns nil if there
// is no such instance.
//
// repeatable means that the call is safe to retry. Such a call may be used as a probe, to test an instance whose ejection has expired.
// If no repeatable call comes, any call is used after twice the ejection's length.
func (s *Set) Pick(repeatable bool, exclude []*Entry) *Entry {
	return s.pick("", repeatable, exclude, rankUnreachable)
}

// PickFor chooses an instance by key, and begins a call on it as Pick does. The same key gives the same instance on every node,
// regardless of load.
//
// Only the healthiest instances available are considered: ready before draining, ejected and unreachable. If the key is the ID of one
// of them, PickFor returns that instance. With an empty key, PickFor equals Pick.
func (s *Set) PickFor(key string, repeatable bool, exclude []*Entry) *Entry {
	return s.pick(key, repeatable, exclude, rankUnreachable)
}

// PickHealthy is like Pick, but does not fall back to unreachable or ejected instances. It returns an ejected instance only when a
// call is due to test whether that instance works again.
func (s *Set) PickHealthy(repeatable bool, exclude []*Entry) *Entry {
	return s.pick("", repeatable, exclude, rankDraining)
}

// pick chooses an instance and begins a call on it. worstRank is the least healthy state that is acceptable, such as rankDraining.
func (s *Set) pick(key string, repeatable bool, exclude []*Entry, worstRank int) *Entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pickLocked(key, repeatable, exclude, worstRank)
}

// pickLocked chooses an instance and begins a call on it. An ejected instance that is due for a test call comes first. The caller
// holds mu.
func (s *Set) pickLocked(key string, repeatable bool, exclude []*Entry, worstRank int) *Entry {
	now := time.Now()
	keyIsID := key != "" && slices.ContainsFunc(s.entries, func(e *Entry) bool { return e.instance.ID == key })
	for _, e := range s.entries {
		if e.mayReceiveTestCall(now, repeatable) && !slices.Contains(exclude, e) && (!keyIsID || e.instance.ID == key) {
			e.probing, e.probeStarted = true, now
			e.inFlight++
			return e
		}
		e.rank = healthRank(e)
	}
	// Try the ready instances first, then the draining, ejected and unreachable instances, as far as worstRank allows.
	for rank := range worstRank + 1 {
		if e := s.chooseByHealthRank(key, rank, exclude); e != nil {
			e.inFlight++
			return e
		}
	}
	return nil
}

// chooseByHealthRank returns an instance in the state that rank names, such as rankReady, or nil. Without a key, it takes the less busy of
// two random instances. With a key, it uses rendezvous hashing. The caller holds mu.
func (s *Set) chooseByHealthRank(key string, rank int, exclude []*Entry) *Entry {
	if key == "" {
		one, other := s.twoRandomEntries(rank, exclude)
		if other != nil && other.inFlight < one.inFlight {
			return other
		}
		return one
	}
	byID := make(map[string]*Entry)
	for _, e := range s.entries {
		if e.rank == rank && !slices.Contains(exclude, e) {
			byID[e.instance.ID] = e
		}
	}
	if named := byID[key]; named != nil {
		return named
	}
	return byID[rendezvous.Owner("affinity", key, slices.Collect(maps.Keys(byID)))]
}

// PickAt begins a call on the instance on a given node, even if it is ejected. It returns nil if the node has no instance.
func (s *Set) PickAt(node string) *Entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.entries {
		if e.instance.Node() == node {
			e.inFlight++
			return e
		}
	}
	return nil
}

// twoRandomEntries returns two different random instances with the given health, such as rankReady. If there are fewer, the missing
// results are nil. The caller holds mu.
func (s *Set) twoRandomEntries(rank int, exclude []*Entry) (one, other *Entry) {
	seen := 0
	for _, e := range s.entries {
		if e.rank != rank || slices.Contains(exclude, e) {
			continue
		}
		// Reservoir sampling (Vitter's algorithm R) makes every pair equally likely.
		seen++
		switch seen {
		case 1:
			one = e
		case 2:
			other = e
		default:
			switch s.random.IntN(seen) {
			case 0:
				one = e
			case 1:
				other = e
			}
		}
	}
	if other != nil && s.random.IntN(2) == 0 {
		one, other = other, one // the first one wins a tie, so the order must be random
	}
	return one, other
}

// mayEject reports whether one more failing instance may be taken out of rotation. The limit is half of all instances in the set's
// Group. The caller holds mu.
func (s *Set) mayEject() bool {
	return s.params.Group.ejected.Load()+1 <= s.params.Group.total.Load()/2
}

// eject takes a failing instance out of rotation, and returns for how long. The caller holds mu.
func (s *Set) eject(e *Entry) time.Duration {
	duration := ejectionBackoff.Delay(e.ejections)
	if e.ejectedUntil.IsZero() && !e.removed {
		s.params.Group.ejected.Add(1)
	}
	e.ejections++
	e.consecutiveFailures = 0
	e.ejectedUntil = time.Now().Add(duration)
	e.anyProbeAt = e.ejectedUntil.Add(duration)
	return duration
}

// Shares returns each version in the set with its share of the traffic. A version's weight is its number of ready instances, and at
// least 1.
func (s *Set) Shares() (shares []Share) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.entries {
		at := slices.IndexFunc(shares, func(sh Share) bool { return sh.Version == e.version })
		if at < 0 {
			at, shares = len(shares), append(shares, Share{Version: e.version, Set: s})
		}
		if healthRank(e) == rankReady {
			shares[at].Weight++
		}
	}
	for i := range shares {
		shares[i].Weight = max(shares[i].Weight, 1)
	}
	return shares
}

// Follow updates the set with the events of an instancer until stop is called. stop empties the set, and waits until all endpoints are
// closed.
//
// An event with an error leaves the set unchanged, because the known instances may still exist. Endpoints of removed instances are
// closed in the background. onError receives the errors, and may be nil.
func (s *Set) Follow(instancer sd.Instancer, onError func(error)) (stop func()) {
	events := make(chan sd.Event, 1)
	stopped := make(chan struct{})
	var running sync.WaitGroup
	report := func(err error) {
		if err != nil && onError != nil && !errors.Is(err, io.EOF) {
			onError(err)
		}
	}
	update := func(instances []string) {
		gone, bad := s.Update(instances)
		for _, err := range bad {
			report(err)
		}
		for _, c := range gone {
			running.Go(func() { report(c.Close()) })
		}
	}
	running.Go(func() {
		for {
			select {
			case e := <-events:
				if report(e.Err); e.Err == nil {
					update(e.Instances)
				}
			case <-stopped:
				update(nil)
				return
			}
		}
	})
	instancer.Register(events)
	return func() {
		instancer.Deregister(events)
		close(stopped)
		running.Wait()
	}
}

// State is a snapshot of an instance's load and failures.
type State struct {
	Instance Instance
	// InFlight counts the running calls, and Failures the consecutive failures.
	InFlight, Failures int
	// Calls counts the finished calls, except canceled calls and short timeouts (the outcomes Unknown and Late). Failed counts the
	// failures among them.
	Calls, Failed uint64
	// Until is the earliest time at which an instance that was ejected for failing gets a test call. It is zero if the instance is not
	// ejected.
	Until time.Time
	// Away is true if health checks outside this package cannot reach the instance. Params.Away supplies their result.
	Away bool
}

// States returns the state of every instance.
func (s *Set) States() []State {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]State, len(s.entries))
	for i, e := range s.entries {
		out[i] = State{Instance: e.instance, InFlight: e.inFlight, Failures: e.consecutiveFailures, Calls: e.calls, Failed: e.failedCalls, Until: e.ejectedUntil, Away: e.Unreachable()}
	}
	return out
}

// Load counts the finished and the failed calls to the instance on one node. Canceled calls and short timeouts are left out.
type Load struct {
	Node          string
	Calls, Failed uint64
}

// AppendLoads appends the numbers of finished and failed calls of each instance that has had a call.
func (s *Set) AppendLoads(to []Load) []Load {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.entries {
		if e.calls > 0 {
			to = append(to, Load{Node: e.instance.Node(), Calls: e.calls, Failed: e.failedCalls})
		}
	}
	return to
}

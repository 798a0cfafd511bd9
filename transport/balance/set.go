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

	"github.com/go-kit/kit/endpoint"
	"github.com/go-kit/kit/sd"
	"github.com/go-kit/kit/sd/lb"

	"holon/transport/rendezvous"
	"holon/transport/wake"
)

const (
	// failuresToEject eject an instance.
	failuresToEject = 5
	// maxProbeDuration is how long a probe keeps others from beginning. It may be a stream that stays quiet for hours.
	maxProbeDuration = 30 * time.Second
)

// ejectionBackoff gives the length of an ejection, which doubles each time that the instance fails again.
var ejectionBackoff = wake.Backoff{Min: time.Second, Max: 30 * time.Second}

// The ranks of instances, from the most preferred to the least.
const (
	rankReady = iota
	rankDraining
	rankEjected
	rankUnreachable
)

// Params are what a set needs.
type Params struct {
	// Factory makes the endpoint of an instance, and what closes it when the instance is gone. It is called under the set's
	// lock and does not dial.
	Factory sd.Factory
	// Self is the ID of an instance to leave out; it may be empty.
	Self string
	// Ejected is told of every ejection, and how long it lasts; it may be nil.
	Ejected func(Instance, time.Duration)
	// Away returns what says that an instance cannot be reached, as far as somebody tries it beside its calls: it is then chosen
	// last, and no call is spent on trying it. It is asked once for each instance; it and what it returns may be nil.
	Away func(Instance) *atomic.Bool
	// Version returns an instance's version, for a Guard. It is asked once for each instance, and may be nil.
	Version func(Instance) string
	// Group counts the instances of sets that stand for each other; nil for a set that stands alone.
	Group *Group
}

// Group is sets of which one can take another's calls: never more than half of the instances of all are ejected.
type Group struct{ total, ejected atomic.Int64 }

// Set is the instances of one module. It is safe for concurrent use.
type Set struct {
	params Params

	mu      sync.Mutex
	entries []*Entry
	random  *rand.Rand
	// changed tells when there may be more to choose from.
	changed wake.Signal
}

// NewSet returns a set without instances.
func NewSet(p Params) *Set {
	if p.Group == nil {
		p.Group = new(Group)
	}
	return &Set{params: p, random: newRandom()}
}

// Update makes these the instances. What is known of those that stay is kept. It returns what closes those that went,
// which may wait for their calls, and the texts that could not be read, which are passed over.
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

// Changed is closed when there may be more to choose from than at this moment. Ask before Pick, to miss nothing.
func (s *Set) Changed() <-chan struct{} { return s.changed.Next() }

// Instances returns those that there are.
func (s *Set) Instances() []Instance {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]Instance, len(s.entries))
	for i, e := range s.entries {
		out[i] = e.instance
	}
	return out
}

// Pick chooses an instance and begins a call on it, which Done ends; nil when there is none but those to leave out. A
// repeatable call may be a probe of an ejected instance whose time has come. Where nobody makes such calls any call
// is one after twice the time.
func (s *Set) Pick(repeatable bool, exclude []*Entry) *Entry {
	return s.pick("", repeatable, exclude, rankUnreachable)
}

// PickFor is Pick that gives the same instance for a key on every node, however busy it is, as long as no other is wanted more. An
// instance's ID is a key for that instance. With an empty key it is Pick.
func (s *Set) PickFor(key string, repeatable bool, exclude []*Entry) *Entry {
	return s.pick(key, repeatable, exclude, rankUnreachable)
}

// PickHealthy is Pick that takes no ejected instance, but for a probe, and none that cannot be reached.
func (s *Set) PickHealthy(repeatable bool, exclude []*Entry) *Entry {
	return s.pick("", repeatable, exclude, rankDraining)
}

// pick chooses among those that are wanted so much.
func (s *Set) pick(key string, repeatable bool, exclude []*Entry, worstRank int) *Entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pickLocked(key, repeatable, exclude, worstRank)
}

// pickLocked is pick for a caller that holds mu.
func (s *Set) pickLocked(key string, repeatable bool, exclude []*Entry, worstRank int) *Entry {
	now := time.Now()
	named := key != "" && slices.ContainsFunc(s.entries, func(e *Entry) bool { return e.instance.ID == key })
	for _, e := range s.entries {
		if e.mayProbe(now, repeatable) && !slices.Contains(exclude, e) && (!named || e.instance.ID == key) {
			e.probing, e.probeStarted = true, now
			e.inFlight++
			return e
		}
		e.rank = currentRank(e)
	}
	// By how much they are wanted: ready ones, draining ones, and when there is nothing else ejected ones and those that cannot
	// be reached.
	for rank := range worstRank + 1 {
		if e := s.choose(key, rank, exclude); e != nil {
			e.inFlight++
			return e
		}
	}
	return nil
}

// choose returns one of the instances that are wanted so much, nil for none. The caller holds mu.
func (s *Set) choose(key string, rank int, exclude []*Entry) *Entry {
	if key == "" {
		one, other := s.sampleTwo(rank, exclude)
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

// PickAt is Pick for a call to the instance on one node, whatever is known of it: ejected ones too.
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

// sampleTwo returns up to two different instances at random of those that are wanted so much, nil for those that are not
// there. The caller holds mu.
func (s *Set) sampleTwo(rank int, exclude []*Entry) (one, other *Entry) {
	seen := 0
	for _, e := range s.entries {
		if e.rank != rank || slices.Contains(exclude, e) {
			continue
		}
		// Each pair is as likely as any other: reservoir sampling of two (Vitter's algorithm R).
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
		one, other = other, one // of two that are equally busy either may be first
	}
	return one, other
}

// mayEject reports whether one more may be ejected. The caller holds mu.
func (s *Set) mayEject() bool {
	return s.params.Group.ejected.Load()+1 <= s.params.Group.total.Load()/2
}

// eject keeps calls away from an instance for a while and returns how long. The caller holds mu.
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

// Endpoint chooses as Pick does for calls that may not be repeated, for those who know go-kit's lb.Balancer. How the
// call ends tells nothing of the instance.
func (s *Set) Endpoint() (endpoint.Endpoint, error) {
	e := s.Pick(false, nil)
	if e == nil {
		return nil, lb.ErrNoEndpoints
	}
	e.Done(Unknown)
	return e.endpoint, nil
}

var _ lb.Balancer = (*Set)(nil)

// Shares returns the versions in a set, each weighted by its ready instances, and by 1 if it has none.
func (s *Set) Shares() (shares []Share) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.entries {
		at := slices.IndexFunc(shares, func(sh Share) bool { return sh.Version == e.version })
		if at < 0 {
			at, shares = len(shares), append(shares, Share{Version: e.version, Set: s})
		}
		if currentRank(e) == rankReady {
			shares[at].Weight++
		}
	}
	for i := range shares {
		shares[i].Weight = max(shares[i].Weight, 1)
	}
	return shares
}

// Follow keeps the set as the instancer tells it, until stop is called, which returns when nothing runs any more. While
// the instancer has nothing but an error to tell, the set stays: what was known last may still be there. tell is given
// what could not be used; it may be nil. Connections to instances that went are closed in the background.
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

// State is what is known of an instance at one moment.
type State struct {
	Instance Instance
	// InFlight are the calls under way, Failures those that failed in a row.
	InFlight, Failures int
	// Calls are those that have told how it does since it was known, Failed those of them that failed.
	Calls, Failed uint64
	// Until is when an ejected instance may be tried again, zero for one that is not ejected.
	Until time.Time
	// Away says that it cannot be reached, as far as somebody tries it.
	Away bool
}

// States returns what is known of every instance. It changes nothing.
func (s *Set) States() []State {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]State, len(s.entries))
	for i, e := range s.entries {
		out[i] = State{Instance: e.instance, InFlight: e.inFlight, Failures: e.consecutiveFailures, Calls: e.calls, Failed: e.failedCalls, Until: e.ejectedUntil, Away: e.Unreachable()}
	}
	return out
}

// Load is how many calls an instance has had, as State has them.
type Load struct {
	Node          string
	Calls, Failed uint64
}

// AppendLoads adds those of the instances that were called.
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

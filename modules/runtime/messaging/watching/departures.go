package watching

import (
	"maps"
	"sync"
	"time"
)

const (
	// departureCheckInterval is the time between two checks of a departureMonitor, which read only memory.
	departureCheckInterval = time.Second
	// departureGrace is how long an instance may be gone before it has to have confirmed its stop. A module leaves the cluster's view
	// before it finishes its calls.
	departureGrace = 10 * time.Second
	// ownLog stands for this node's logFollower among the ids of instances.
	ownLog = ""
)

// departureMonitor notices when a watcher's instance may have lost events together with an instance of their publisher. That is so if the
// publisher's instance is gone, and has not confirmed that it has sent everything.
type departureMonitor struct {
	mu sync.Mutex
	// present, goneSince and confirmedAt are keyed by the ids of the publisher's instances.
	present                map[string]bool
	goneSince, confirmedAt map[string]time.Time
	// awaitsPublisher is true if no instance was left at the last loss. Replicas outside the cluster may commit until one returns.
	awaitsPublisher bool
}

func newDepartureMonitor() *departureMonitor {
	return &departureMonitor{goneSince: make(map[string]time.Time), confirmedAt: make(map[string]time.Time)}
}

// confirmStop records that an instance has stopped without a loss.
func (m *departureMonitor) confirmStop(instance string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.confirmedAt[instance] = time.Now()
}

// check takes the publisher's current instances, and reports whether the watcher must be notified of a loss.
func (m *departureMonitor) check(instances map[string]bool) (hasLoss bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id := range m.present {
		m.goneSince[id] = time.Now()
	}
	m.present = instances
	maps.DeleteFunc(m.goneSince, func(id string, _ time.Time) bool { return instances[id] })
	hasLoss = m.hasUnconfirmedDeparture() && !instances[ownLog]
	if len(instances) == 0 {
		m.awaitsPublisher = m.awaitsPublisher || hasLoss
		return hasLoss
	}
	hasLoss = hasLoss || m.awaitsPublisher
	m.awaitsPublisher = false
	return hasLoss
}

// hasUnconfirmedDeparture forgets the instances whose grace has ended, and reports whether one of them has not confirmed its stop.
func (m *departureMonitor) hasUnconfirmedDeparture() (found bool) {
	for id, since := range m.goneSince {
		if time.Since(since) >= departureGrace {
			delete(m.goneSince, id)
			found = found || m.confirmedAt[id].IsZero()
		}
	}
	// An instance whose module has restarted must confirm again.
	maps.DeleteFunc(m.confirmedAt, func(_ string, at time.Time) bool { return time.Since(at) > 2*departureGrace })
	return found
}

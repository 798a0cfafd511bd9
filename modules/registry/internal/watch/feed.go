package watch

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"holon/modules/registry"
	"holon/transport/runtime/wake"
)

// feed holds the current instances and the most recent events, for streaming to clients. Most clients share one encoding of each
// event, which omits the error texts of failed health checks. A client that may see those texts gets an encoding of its own.
type feed struct {
	id string

	mu sync.Mutex
	// instances has all current instances, by service and id.
	instances map[string]map[string]*registry.Instance
	// seq is the number of the last event, or 0 until the registry has sent its first reply. events and changes are ring buffers, with
	// event n at index n % eventBufferSize.
	seq     uint64
	events  [eventBufferSize][]byte
	changes [eventBufferSize][]registry.Change
	// snapshot is the cached, encoded snapshot as of event snapshotSeq.
	snapshot    []byte
	snapshotSeq uint64
	// changed wakes the watchers after each event.
	changed wake.Signal
}

func newFeed(id string) *feed {
	return &feed{id: id, instances: make(map[string]map[string]*registry.Instance)}
}

// Snapshot is the first event that a watcher receives. It lists all services.
type Snapshot struct {
	Seq      uint64             `json:"seq"`
	Services []registry.Listing `json:"services"`
}

// Delta is a streamed event that lists changed instances. The events are numbered without gaps.
type Delta struct {
	Seq     uint64            `json:"seq"`
	Changes []registry.Change `json:"changes"`
}

// apply updates the instances with a batch of changes from the registry, and appends an event.
func (f *feed) apply(changes []registry.Change, _ bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range changes {
		switch {
		case c.Instance == nil:
			delete(f.instances[c.Service], c.ID)
			if len(f.instances[c.Service]) == 0 {
				delete(f.instances, c.Service)
			}
		case f.instances[c.Service] == nil:
			f.instances[c.Service] = map[string]*registry.Instance{c.ID: c.Instance}
		default:
			f.instances[c.Service][c.ID] = c.Instance
		}
	}
	f.seq++
	f.changes[f.seq%eventBufferSize] = changes
	f.events[f.seq%eventBufferSize] = f.encode("change", f.seq, Delta{f.seq, redactHealthReasons(changes, hideAllHealthReasons)})
	f.changed.Send()
}

// encode formats a server-sent event, whose data is one line of JSON.
func (f *feed) encode(event string, seq uint64, data any) []byte {
	text, err := json.Marshal(data)
	if err != nil {
		panic(err) // This cannot happen, because snapshots and deltas always marshal.
	}
	return fmt.Appendf(nil, "event: %s\nid: %s-%d\ndata: %s\n\n", event, f.id, seq, text)
}

// next returns the event that follows the event with the number after. It returns a snapshot instead if after is 0 or too old. If
// there is no new event yet, next returns nil and a channel to wait on.
//
// seesReasons selects the services for which the event says why a health check has failed. If it is nil, no reasons are included.
func (f *feed) next(after uint64, seesReasons func(service string) bool) (event []byte, seq uint64, changed <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case after == f.seq:
		return nil, after, f.changed.Next()
	case after > 0 && after < f.seq && f.seq-after < eventBufferSize:
		if seq = after + 1; seesReasons != nil {
			return f.encode("change", seq, Delta{seq, redactHealthReasons(f.changes[seq%eventBufferSize], seesReasons)}), seq, nil
		}
		return f.events[seq%eventBufferSize], seq, nil
	case seesReasons != nil:
		return f.encode("snapshot", f.seq, f.buildSnapshot(seesReasons)), f.seq, nil
	}
	if f.snapshot == nil || f.seq-f.snapshotSeq > maxSnapshotLag {
		f.snapshot, f.snapshotSeq = f.encode("snapshot", f.seq, f.buildSnapshot(hideAllHealthReasons)), f.seq
	}
	return f.snapshot, f.snapshotSeq, nil
}

// hideAllHealthReasons is the filter for a client that may not see why any service's health checks fail.
func hideAllHealthReasons(string) bool { return false }

// redactHealthReasons returns a copy of the changes in which the error texts of failed health checks are removed. Services that
// seesReasons selects keep their texts. The original instances are not modified, because the registry.Follower shares them.
func redactHealthReasons(changes []registry.Change, seesReasons func(service string) bool) []registry.Change {
	out := slices.Clone(changes)
	for n, c := range out {
		if c.Instance != nil && c.Instance.Health.Reason != "" && !seesReasons(c.Service) {
			i := *c.Instance
			i.Health.Reason = ""
			out[n].Instance = &i
		}
	}
	return out
}

// buildSnapshot lists all instances, without the explanations of failed health checks that the client may not see. The caller holds
// mu.
func (f *feed) buildSnapshot(seesReasons func(service string) bool) Snapshot {
	s := Snapshot{Seq: f.seq, Services: []registry.Listing{}}
	for _, service := range slices.Sorted(maps.Keys(f.instances)) {
		l, withReasons := registry.Listing{Name: service}, seesReasons(service)
		for _, i := range f.instances[service] {
			instance := *i
			if !withReasons {
				instance.Health.Reason = ""
			}
			l.Instances = append(l.Instances, instance)
		}
		slices.SortFunc(l.Instances, func(a, b registry.Instance) int { return strings.Compare(a.ID, b.ID) })
		s.Services = append(s.Services, l)
	}
	return s
}

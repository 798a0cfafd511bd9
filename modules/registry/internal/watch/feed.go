package watch

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"holon/modules/registry"
	"holon/transport/wake"
)

// feed is what has happened since somebody began to watch, as bytes that go to all who see no reasons. For the few who do, each
// event is encoded anew.
type feed struct {
	id string

	mu sync.Mutex
	// instances is all there is, by service and id.
	instances map[string]map[string]*registry.Instance
	// seq is the number of the last event, events the last ones, the event of number n at n modulo kept.
	seq     uint64
	events  [eventBufferSize][]byte
	changes [eventBufferSize][]registry.Change
	// snapshot is all there was at an event.
	snapshot    []byte
	snapshotSeq uint64
	// changed tells of events; begun is false until the registry has answered.
	changed     wake.Signal
	initialized bool
}

func newFeed(id string) *feed {
	return &feed{id: id, instances: make(map[string]map[string]*registry.Instance)}
}

// Snapshot is the first event of a watcher.
type Snapshot struct {
	Seq      uint64             `json:"seq"`
	Services []registry.Listing `json:"services"`
}

// Delta is what has changed. Sequence numbers have no gaps.
type Delta struct {
	Seq     uint64            `json:"seq"`
	Changes []registry.Change `json:"changes"`
}

// apply takes what the follower has been told.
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
	f.initialized = true
	f.seq++
	f.changes[f.seq%eventBufferSize] = changes
	f.events[f.seq%eventBufferSize] = f.encode("change", f.seq, Delta{f.seq, redactReasons(changes, noReasons)})
	f.changed.Send()
}

// encode makes an event of the event-stream format. Its data is JSON in one line.
func (f *feed) encode(event string, seq uint64, data any) []byte {
	text, err := json.Marshal(data)
	if err != nil {
		panic(err) // there is nothing in it that JSON does not have
	}
	return fmt.Appendf(nil, "event: %s\nid: %s-%d\ndata: %s\n\n", event, f.id, seq, text)
}

// next returns what comes after a number, nil and a channel for nothing yet. Of 0, and of a number too long ago, that is all
// there is. Sees says of which services the reasons are told, nil of none.
func (f *feed) next(after uint64, seesReasons func(service string) bool) (event []byte, seq uint64, changed <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case !f.initialized || after == f.seq && after > 0:
		return nil, after, f.changed.Next()
	case after > 0 && after < f.seq && f.seq-after < eventBufferSize:
		if seq = after + 1; seesReasons != nil {
			return f.encode("change", seq, Delta{seq, redactReasons(f.changes[seq%eventBufferSize], seesReasons)}), seq, nil
		}
		return f.events[seq%eventBufferSize], seq, nil
	case seesReasons != nil:
		return f.encode("snapshot", f.seq, f.buildSnapshot(seesReasons)), f.seq, nil
	}
	if f.snapshot == nil || f.seq-f.snapshotSeq > maxSnapshotLag {
		f.snapshot, f.snapshotSeq = f.encode("snapshot", f.seq, f.buildSnapshot(noReasons)), f.seq
	}
	return f.snapshot, f.snapshotSeq, nil
}

// noReasons sees the reasons of no service.
func noReasons(string) bool { return false }

// redactReasons are changes as those are told who see the reasons of some services. The instances are the follower's, and stay as they are.
func redactReasons(changes []registry.Change, seesReasons func(service string) bool) []registry.Change {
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

// buildSnapshot is what there is. The caller holds mu.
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

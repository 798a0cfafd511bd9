package registry_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/registry"
	"holon/modules/registry/internal/catalog"
)

// fakeRegistries are the registry nodes that a follower polls in a synctest bubble.
type fakeRegistries struct {
	registry.Service
	mu    sync.Mutex
	nodes map[string]*fakeRegistry
	// any lists the nodes that may serve a call without a node name. The first reachable one replies.
	any   []string
	page  int
	calls []string
	// before is called with each call, before it is answered.
	before func(r registry.ChangesRequest)
}

type fakeRegistry struct {
	boot     string
	catalog  *catalog.Catalog
	learning bool
	away     bool
	// coverageSeconds is for how many seconds the node has been receiving leases.
	coverageSeconds int
}

var errUnreachable = errors.New("nobody is there")

func newFakeRegistries(names ...string) *fakeRegistries {
	s := &fakeRegistries{nodes: make(map[string]*fakeRegistry), any: names, page: 100}
	for _, name := range names {
		s.nodes[name] = &fakeRegistry{boot: name + "1", catalog: catalog.New()}
	}
	return s
}

// restart starts a new run of a node, with an empty catalog.
func (s *fakeRegistries) restart(name string, learning bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	was := s.nodes[name]
	s.nodes[name] = &fakeRegistry{boot: was.boot + "+", catalog: catalog.New(), learning: learning, away: was.away}
}

func (s *fakeRegistries) change(name string, change func(*fakeRegistry)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(s.nodes[name])
}

// set adds instances to a node. An id that begins with "-" removes the instance.
func (s *fakeRegistries) set(node string, ids ...string) {
	for _, id := range ids {
		s.change(node, func(n *fakeRegistry) {
			if id[0] == '-' {
				n.catalog.Set("shop", id[1:], nil)
			} else {
				n.catalog.Set("shop", id, &registry.Instance{ID: id})
			}
		})
	}
}

func (s *fakeRegistries) Changes(ctx context.Context, r registry.ChangesRequest) (registry.ChangesReply, error) {
	s.mu.Lock()
	at := slices.IndexFunc(s.any, func(name string) bool { return !s.nodes[name].away })
	s.mu.Unlock()
	if at < 0 {
		s.recordCall("nobody", r)
		return registry.ChangesReply{}, errUnreachable
	}
	return s.reply(ctx, s.any[at], r)
}

func (s *fakeRegistries) ChangesAt(ctx context.Context, node string, r registry.ChangesRequest) (registry.ChangesReply, error) {
	return s.reply(ctx, node, r)
}

func (s *fakeRegistries) recordCall(node string, r registry.ChangesRequest) {
	s.mu.Lock()
	s.calls = append(s.calls, node)
	before := s.before
	s.mu.Unlock()
	if before != nil {
		before(r)
	}
}

// reply imitates Core.Changes.
func (s *fakeRegistries) reply(ctx context.Context, name string, r registry.ChangesRequest) (registry.ChangesReply, error) {
	s.recordCall(name, r)
	over := time.After(time.Duration(r.Wait) * time.Millisecond)
	for {
		s.mu.Lock()
		n, page := *s.nodes[name], s.page
		s.mu.Unlock()
		if n.away {
			return registry.ChangesReply{}, errUnreachable
		}
		seq := r.Seq
		if r.Boot != n.boot {
			seq = 0
		}
		now, turned := n.catalog.Since(seq, page)
		reply := registry.ChangesReply{Node: name, Boot: n.boot, Seq: now.Seq, Snapshot: now.Snapshot, Changes: now.List,
			Learning: n.learning, Hears: n.coverageSeconds, More: now.More}
		if now.Snapshot || len(now.List) > 0 {
			return reply, nil
		}
		select {
		case <-turned:
		case <-over:
			return reply, nil
		case <-ctx.Done():
			return registry.ChangesReply{}, ctx.Err()
		case <-time.After(100 * time.Millisecond): // The node may have become unreachable meanwhile.
		}
	}
}

// changeRecorder records the changes that a follower reports.
type changeRecorder struct {
	mu      sync.Mutex
	updates []string
	known   map[string]bool
	failed  int
	// wrong lists the changes that should not have been reported.
	wrong []string
}

// follow runs a follower in the bubble until the test ends.
func follow(t *testing.T, s *fakeRegistries) *changeRecorder {
	p := &changeRecorder{known: make(map[string]bool)}
	f := registry.Follower{Service: s, Told: p.record, Failed: func(error) { p.mu.Lock(); defer p.mu.Unlock(); p.failed++ }}
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() { f.Run(ctx) })
	t.Cleanup(func() { cancel(); group.Wait() })
	return p
}

func (p *changeRecorder) record(changes []registry.Change, first bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var line []string
	for _, c := range changes {
		sign := "+"
		if c.Instance == nil {
			sign = "-"
		}
		if p.known[c.ID] == (c.Instance != nil) {
			p.wrong = append(p.wrong, sign+c.ID+" was so")
		}
		p.known[c.ID] = c.Instance != nil
		line = append(line, sign+c.ID)
	}
	slices.Sort(line)
	if first {
		line = append([]string{"first"}, line...)
	}
	p.updates = append(p.updates, fmt.Sprint(line))
}

// takeChanges returns the changes that were reported since its last call.
func (p *changeRecorder) takeChanges(t require.TestingT) (updates []string) {
	synctest.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	require.Empty(t, p.wrong)
	updates, p.updates = p.updates, nil
	return updates
}

func (s *fakeRegistries) takeCalls() (calls []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	calls, s.calls = s.calls, nil
	return calls
}

// advanceTime lets time go by in a bubble.
func advanceTime(d time.Duration) { <-time.After(d) }

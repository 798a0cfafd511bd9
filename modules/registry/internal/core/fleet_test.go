package core_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/registry"
	"holon/modules/registry/internal/core"
	"holon/modules/registry/internal/replication"
	"holon/modules/user"
	"holon/transport/contract"
)

// fleet runs several registry nodes in one process. They call each other directly, and share one view of the cluster.
type fleet struct {
	t        *testing.T
	mu       sync.Mutex
	cores    map[string]*core.Core
	boots    map[string]string
	services map[string][]registry.Instance
	watchers map[chan struct{}]bool
	// seeking makes the nodes expect peers that never appear.
	seeking bool
	// revoked has the API keys and accounts that no longer exist. It is nil while the user module is unavailable.
	revoked map[string]bool
	log     bytes.Buffer
}

var errUnreachable = errors.New("nobody is there")

func newFleet(t *testing.T) *fleet {
	return &fleet{t: t, cores: make(map[string]*core.Core), boots: make(map[string]string), watchers: make(map[chan struct{}]bool)}
}

// start runs a node; the test stops it.
func (f *fleet) start(name, boot string) *core.Core {
	c := core.New(core.Params{
		Node: name, Boot: boot, View: &memberView{f, name}, Log: slog.New(slog.NewTextHandler(f, nil)),
		Sync: func(ctx context.Context, to string, r registry.SyncRequest) (registry.SyncReply, error) {
			at := f.core(to)
			if at == nil {
				return registry.SyncReply{}, errUnreachable
			}
			return at.Sync(ctx, r)
		},
		Fetch: func(ctx context.Context, to string, r registry.FetchRequest) (registry.FetchReply, error) {
			at := f.core(to)
			if at == nil {
				return registry.FetchReply{}, errUnreachable
			}
			return at.Fetch(ctx, r)
		},
		FindRevoked: f.findRevoked,
	})
	require.NoError(f.t, c.Start(f.t.Context()))
	f.mu.Lock()
	f.cores[name], f.boots[name] = c, boot
	f.mu.Unlock()
	f.notifyWatchers()
	return c
}

// findRevoked imitates the user module.
func (f *fleet) findRevoked(_ context.Context, r user.GoneRequest) (reply user.GoneReply, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.revoked == nil {
		return reply, errUnreachable
	}
	there := func(id string) bool { return !f.revoked[id] }
	return user.GoneReply{APIKeys: slices.DeleteFunc(r.APIKeys, there), Users: slices.DeleteFunc(r.Users, there)}, nil
}

func (f *fleet) revoke(ids ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.revoked = make(map[string]bool)
	for _, id := range ids {
		f.revoked[id] = true
	}
}

// stop stops a node as the kernel does, by first withdrawing it from calls.
func (f *fleet) stop(name string) {
	f.mu.Lock()
	c := f.cores[name]
	delete(f.cores, name)
	f.mu.Unlock()
	c.Stop()
	f.notifyWatchers()
}

func (f *fleet) stopAll() {
	for _, name := range []string{"a", "b", "c"} {
		if f.core(name) != nil {
			f.stop(name)
		}
	}
}

func (f *fleet) core(name string) *core.Core {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.cores[name]
}

// set sets a module's instances in the shared view.
func (f *fleet) set(service string, instances ...registry.Instance) {
	f.mu.Lock()
	now := map[string][]registry.Instance{service: instances}
	for name, others := range f.services {
		if name != service {
			now[name] = others
		}
	}
	f.services = now
	f.mu.Unlock()
	f.notifyWatchers()
}

func (f *fleet) notifyWatchers() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for w := range f.watchers {
		select {
		case w <- struct{}{}:
		default:
		}
	}
}

// Write collects the logs of all nodes.
func (f *fleet) Write(line []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.Write(line)
}

func (f *fleet) logged() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.String()
}

// memberView is one node's core.View of the fleet.
type memberView struct {
	*fleet
	name string
}

func (m *memberView) Services() map[string][]registry.Instance {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.services
}

func (m *memberView) Nodes() []registry.Node    { return nil }
func (m *memberView) IsModule(name string) bool { return name == "user" }
func (m *memberView) ExpectsPeers() bool        { m.mu.Lock(); defer m.mu.Unlock(); return m.seeking }
func (m *memberView) Peers() (p []replication.Peer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name := range m.cores {
		if name != m.name {
			p = append(p, replication.Peer{Node: name, Boot: m.boots[name]})
		}
	}
	slices.SortFunc(p, func(a, b replication.Peer) int { return slices.Compare([]byte(a.Node), []byte(b.Node)) })
	return p
}

func (m *memberView) Watch() (<-chan struct{}, func()) {
	changed := make(chan struct{}, 1)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.watchers[changed] = true
	return changed, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.watchers, changed)
	}
}

// admin returns a context whose principal may register any service.
func admin(t *testing.T) context.Context {
	return contract.WithPrincipal(t.Context(), contract.Principal{Subject: "u", Roles: []string{contract.RoleAdmin}})
}

func put(t *testing.T, c *core.Core, ids ...int) {
	for _, id := range ids {
		_, err := c.Put(admin(t), registry.PutRequest{Service: "shop", ID: fmt.Sprintf("%04d", id),
			Registration: registry.Registration{Address: "10.0.0.1:80"}})
		require.NoError(t, err)
	}
}

// countByState counts the shop's instances by state.
func countByState(t *testing.T, c *core.Core) map[string]int {
	states := make(map[string]int)
	reply, err := c.List(t.Context(), registry.ListRequest{})
	require.NoError(t, err)
	for _, s := range reply.Services {
		for _, i := range s.Instances {
			if s.Name == "shop" {
				states[i.State]++
			}
		}
	}
	return states
}

func numbers(n int) (all []int) {
	for i := range n {
		all = append(all, i)
	}
	return all
}

package lease_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holon/modules/registry"
	"holon/modules/registry/internal/lease"
	"holon/transport/runtime/testkit/testenv"
)

// message is in transit to a node. It holds the result of TakeChanges or of Fetch on another node.
type message struct {
	from, to int
	records  []registry.Record
	pulses   []registry.Pulse
	at       time.Time
}

// fleet has three tables whose wall clocks differ, and the messages in transit between them.
type fleet struct {
	*clock
	tables [3]*lease.Table
	way    []message
	cut    [3]bool
}

func newFleet(t *rapid.T) *fleet {
	f := &fleet{clock: newClock()}
	for i := range f.tables {
		skew := time.Duration(rapid.IntRange(-3600, 3600).Draw(t, "skew")) * time.Second
		f.tables[i] = lease.New(lease.Params{Node: fmt.Sprint("node", i), Now: func() time.Time { return f.at.Add(skew) }})
	}
	return f
}

// send puts a node's changes in transit. The messages of a disconnected node are lost.
func (f *fleet) send(from int) {
	records, pulses := f.tables[from].TakeChanges()
	for to := range f.tables {
		if to != from && len(records)+len(pulses) > 0 && !f.cut[from] && !f.cut[to] {
			f.way = append(f.way, message{from, to, records, pulses, f.at})
		}
	}
}

// fetch puts a node's whole table in transit.
func (f *fleet) fetch(from, to int) {
	if from == to {
		return
	}
	records, _ := f.tables[from].Fetch("", "", 0)
	f.way = append(f.way, message{from, to, records, nil, f.at})
}

// deliver applies a message, and at once also the records that the receiver requests.
func (f *fleet) deliver(m message) {
	if f.cut[m.from] || f.cut[m.to] {
		return
	}
	f.tables[m.to].Merge(m.records)
	f.tables[m.to].Merge(f.tables[m.from].Records(f.tables[m.to].MergeHeartbeats(m.pulses)))
}

// take removes the i-th message in transit, and returns it.
func (f *fleet) take(i int) message {
	m := f.way[i]
	f.way = append(f.way[:i], f.way[i+1:]...)
	return m
}

// deliverDelayed delivers the messages that have been in transit for a second, so that none takes longer.
func (f *fleet) deliverDelayed() {
	for i := 0; i < len(f.way); {
		if f.at.Sub(f.way[i].at) >= time.Second {
			f.deliver(f.take(i))
		} else {
			i++
		}
	}
}

func (f *fleet) sweep() {
	for _, t := range f.tables {
		t.Sweep()
	}
}

// requireAgreement lets every node fetch from every other, and requires equal tables. It ignores leases that would expire within two
// hops.
func (f *fleet) requireAgreement(t *rapid.T) {
	for range 2 {
		for i := range f.tables {
			for j := range i {
				exchange(f.tables[i], f.tables[j])
			}
		}
	}
	f.sweep()
	all := make(map[lease.Key]lease.State)
	for _, table := range f.tables {
		for _, s := range content(table, 0) {
			if _, ok := all[s.Key]; !ok {
				all[s.Key] = s
			}
			require.Equal(t, all[s.Key], s)
		}
	}
	for _, table := range f.tables {
		for _, s := range content(table, 2*time.Second) {
			for _, other := range f.tables {
				require.Contains(t, keys(other), s.Key)
			}
		}
	}
}

func names() *rapid.Generator[lease.Key] {
	return rapid.Map(rapid.SampledFrom([]string{"1", "2", "3"}), func(id string) lease.Key { return lease.Key{Service: "svc", ID: id} })
}

// Whatever instances do on any node, and whatever happens to the messages between nodes, the tables agree after one more full
// exchange.
func TestTablesAgree(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		f := newFleet(t)
		node, key := rapid.IntRange(0, 2), names()
		table := func(t *rapid.T) *lease.Table { return f.tables[node.Draw(t, "node")] }
		t.Repeat(map[string]func(*rapid.T){
			"put": func(t *rapid.T) {
				at, k, r := table(t), key.Draw(t, "key"), registrations().Draw(t, "registration")
				checkOwnership(t, at, k, func(by lease.Caller) error { _, err := at.Put(by, k.Service, k.ID, r); return err })
			},
			"beat": func(t *rapid.T) {
				at, k := table(t), key.Draw(t, "key")
				checkOwnership(t, at, k, func(by lease.Caller) error { _, err := at.Heartbeat(by, k.Service, k.ID, ""); return err })
			},
			"drop": func(t *rapid.T) {
				at, k := table(t), key.Draw(t, "key")
				checkOwnership(t, at, k, func(by lease.Caller) error { _, err := at.Drop(by, k.Service, k.ID); return err })
			},
			"dismiss": func(t *rapid.T) {
				at, gone := table(t), drawCaller(t)
				at.DropRevoked(map[lease.Caller]bool{{Owner: gone.Owner, APIKey: gone.APIKey}: true})
				require.NotContains(t, at.Holders(), lease.Caller{Owner: gone.Owner, APIKey: gone.APIKey})
			},
			"check": func(t *rapid.T) {
				h := registry.Health{Status: rapid.SampledFrom([]string{registry.Passing, registry.Failing}).Draw(t, "status")}
				at := table(t)
				for _, s := range at.All() {
					at.SetHealth(s.Key, s.Stamp, h)
				}
			},
			"pass": func(t *rapid.T) {
				f.advance(time.Duration(rapid.IntRange(1, 20_000).Draw(t, "ms")) * time.Millisecond)
				f.sweep()
			},
			"send":    func(t *rapid.T) { f.send(node.Draw(t, "node")) },
			"fetch":   func(t *rapid.T) { f.fetch(node.Draw(t, "from"), node.Draw(t, "to")) },
			"cut":     func(t *rapid.T) { f.cut[node.Draw(t, "node")] = rapid.Bool().Draw(t, "off") },
			"deliver": func(t *rapid.T) { f.deliverOrDrop(t, true, true) },
			"repeat":  func(t *rapid.T) { f.deliverOrDrop(t, true, false) },
			"lose":    func(t *rapid.T) { f.deliverOrDrop(t, false, true) },
			"": func(t *rapid.T) {
				for _, at := range f.tables {
					owners, counted := make(map[string]bool), make(map[string]bool)
					for _, s := range at.All() {
						owners[s.Owner] = true
					}
					for _, e := range at.Holders() {
						counted[e.Owner] = true
					}
					require.Equal(t, owners, counted)
				}
			},
		})
		f.requireAgreement(t)
	})
}

// checkOwnership makes a request as a random caller. It checks that the request is refused exactly if the lease has another owner, and
// who owns the lease afterwards.
func checkOwnership(t *rapid.T, at *lease.Table, k lease.Key, request func(lease.Caller) error) {
	by := drawCaller(t)
	by.Admin = rapid.IntRange(0, 3).Draw(t, "admin") == 0
	before, was := find(at, k)
	err := request(by)
	now, is := find(at, k)
	if was && before.Owner != "" && before.Owner != by.Owner && !by.Admin {
		require.ErrorIs(t, err, lease.ErrOtherOwner)
		require.Equal(t, before, now)
		return
	}
	require.NotErrorIs(t, err, lease.ErrOtherOwner)
	switch {
	case !is: // The lease was removed, or never existed.
	case was && by.Admin:
		require.Equal(t, before.Owner, now.Owner, "an admin takes nothing from anybody")
	default:
		require.Equal(t, by.Owner, now.Owner)
	}
}

func drawCaller(t *rapid.T) lease.Caller {
	return rapid.SampledFrom([]lease.Caller{{Owner: "ada", APIKey: "1"}, {Owner: "ada", APIKey: "2"}, {Owner: "eve", APIKey: "3"}}).Draw(t, "who")
}

func find(at *lease.Table, k lease.Key) (lease.State, bool) {
	for _, s := range at.All() {
		if s.Key == k {
			return s, true
		}
	}
	return lease.State{}, false
}

// deliverOrDrop picks a message in transit, and delivers it, removes it, or does both.
func (f *fleet) deliverOrDrop(t *rapid.T, deliver, take bool) {
	if len(f.way) == 0 {
		t.Skip()
	}
	i := rapid.IntRange(0, len(f.way)-1).Draw(t, "message")
	m := f.way[i]
	if take {
		f.take(i)
	}
	if deliver {
		f.deliver(m)
	}
}

// instance sends its heartbeats on time, to changing nodes, until it dies.
type instance struct {
	key  lease.Key
	ttl  time.Duration
	next time.Time // The time of the next heartbeat.
	died time.Time
}

// A live instance is listed on the node that gets its heartbeat. A dead one is listed nowhere after its TTL and five more seconds.
func TestRenewedLeasesStayAndOthersExpire(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		f := newFleet(t)
		node := rapid.IntRange(0, 2)
		all := make([]instance, rapid.IntRange(1, 5).Draw(t, "instances"))
		for i := range all {
			all[i] = instance{key: lease.Key{Service: "svc", ID: fmt.Sprint(i)}, ttl: 10 * time.Second, next: f.at.Add(2 * time.Second)}
			put(t, f.tables[node.Draw(t, "node")], all[i].key, registry.Registration{Address: "h:1", TTL: 10})
		}
		const tick = 250 * time.Millisecond
		for range rapid.IntRange(1, 60).Draw(t, "seconds") * 4 {
			f.advance(tick)
			for i := range f.tables {
				f.send(i)
			}
			if rapid.IntRange(0, 3).Draw(t, "fetches") == 0 {
				f.fetch(node.Draw(t, "from"), node.Draw(t, "to"))
			}
			for len(f.way) > 0 && rapid.Bool().Draw(t, "early") {
				f.deliverOrDrop(t, true, true)
			}
			f.deliverDelayed()
			f.sweep()
			for i := range all {
				all[i].live(t, f, node)
			}
		}
	})
}

// live advances an instance by one tick.
func (i *instance) live(t *rapid.T, f *fleet, node *rapid.Generator[int]) {
	if !i.died.IsZero() {
		if f.at.Sub(i.died) < i.ttl+5*time.Second {
			return
		}
		for _, table := range f.tables {
			require.NotContains(t, keys(table), i.key)
		}
		return
	}
	if f.at.Before(i.next) {
		return
	}
	at := f.tables[node.Draw(t, "at")]
	_, err := at.Heartbeat(anonymous, i.key.Service, i.key.ID, "")
	require.NoError(t, err)
	require.Contains(t, keys(at), i.key)
	i.next = f.at.Add(time.Duration(rapid.IntRange(0, 4000).Draw(t, "pause")) * time.Millisecond)
	if rapid.IntRange(0, 9).Draw(t, "dies") == 0 {
		i.died = f.at
	}
}

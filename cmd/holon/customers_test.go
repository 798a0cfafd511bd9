package main

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// customers order and cancel all the time, and write down when they were answered. So a test can tell which answers a restore
// may take back, and which it must.
type customers struct {
	t *testing.T
	// url is where the gateway is now.
	url atomic.Pointer[string]
	// people are the accounts, by id.
	people map[string]*person
	leave  func()
	// ordering is held for reading by each client that is in the middle of an order.
	ordering sync.RWMutex
	// hurried has the clients send a request at each tick. Else they leave the CPU to nodes that start, and to other tests.
	hurried atomic.Bool

	mu       sync.Mutex
	receipts []receipt
	// loss is zero while nothing may be lost.
	loss loss
}

// receipt is an answer of success. Its change was committed between sent and answered.
type receipt struct {
	order          string
	cancelled      bool
	sent, answered time.Time
}

// period is the time in which something happened.
type period struct{ from, to time.Time }

// during does something and says when.
func during(do func()) period {
	from := time.Now()
	do()
	return period{from, time.Now()}
}

// loss is what a restore takes back: all that was committed between the backup and the stop.
type loss struct{ backup, stop period }

func (l loss) possible(r receipt) bool {
	return r.answered.After(l.backup.from) && r.sent.Before(l.stop.to)
}

func (l loss) certain(r receipt) bool {
	return r.sent.After(l.backup.to) && r.answered.Before(l.stop.from)
}

// open has two people sign up and order, from two clients each, until leave is called.
func (c *customers) open() {
	c.t.Helper()
	stop := make(chan struct{})
	var clients sync.WaitGroup
	c.leave = sync.OnceFunc(func() { close(stop); clients.Wait() })
	c.t.Cleanup(c.leave)
	c.people = map[string]*person{}
	for i := range 2 {
		p := &person{t: c.t, url: *c.url.Load()}
		c.people[p.register(fmt.Sprintf("user%d@example.com", i))] = p
		for j := range 2 {
			client := *p
			clients.Go(func() { c.order(&client, fmt.Sprintf("client%d-%d-", i, j), stop) })
		}
	}
}

// order places orders and cancels every third. Each request is repeated under its key until it is answered.
func (c *customers) order(p *person, keys string, stop <-chan struct{}) {
	pace := time.NewTicker(20 * time.Millisecond)
	defer pace.Stop()
	post := func(path, body, key string, cancels bool) (id string) {
		for tick := 1; ; tick++ {
			select {
			case <-c.t.Context().Done():
				return ""
			case <-pace.C:
			}
			if tick%10 != 0 && !c.hurried.Load() {
				continue
			}
			p.url = *c.url.Load()
			sent := time.Now()
			a, err := p.try("POST", path, body, "Idempotency-Key", key)
			switch {
			case err != nil || a.code >= 500:
				continue
			case a.code == 404 && cancels: // requireKept finds out whether that order had to be there
				return ""
			case a.code >= 300:
				c.t.Errorf("%s refused: %d %s", path, a.code, a.raw)
				return ""
			}
			id = a.field(c.t, "id")
			c.mu.Lock()
			c.receipts = append(c.receipts, receipt{id, cancels, sent, time.Now()})
			c.mu.Unlock()
			return id
		}
	}
	for n := 0; ; n++ {
		select {
		case <-stop:
			return
		default:
		}
		key := fmt.Sprint(keys, n)
		c.ordering.RLock()
		if id := post("/orders", bodyOf(n), key, false); id != "" && n%3 == 0 {
			post("/orders/"+id+"/cancel", "", "cancel-"+key, true)
		}
		c.ordering.RUnlock()
	}
}

// pause does something while no request is under way.
func (c *customers) pause(do func()) {
	c.ordering.Lock()
	defer c.ordering.Unlock()
	do()
}

// person returns an account's owner, who knows where the gateway is now.
func (c *customers) person(id string) *person {
	p := *c.people[id]
	p.url = *c.url.Load()
	return &p
}

func (c *customers) answers() []receipt {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.receipts)
}

// hurry speeds the clients up until done is called.
func (c *customers) hurry() (done func()) {
	c.hurried.Store(true)
	return func() { c.hurried.Store(false) }
}

// more waits for so many answers, if there are customers.
func (c *customers) more(n int) {
	c.t.Helper()
	if c.people == nil {
		return
	}
	defer c.hurry()()
	n += len(c.answers())
	require.Eventually(c.t, func() bool { return len(c.answers()) >= n }, time.Minute, 5*time.Millisecond, "no orders are answered")
}

// requireKept compares the answers with the orders that are there, and those with what user counts.
func (c *customers) requireKept() {
	c.t.Helper()
	stored := map[string]storedOrder{}
	for id := range c.people {
		maps.Copy(stored, c.person(id).exact(id))
	}
	answered, lost, missing := map[string]bool{}, 0, 0
	for _, r := range c.answers() {
		answered[r.order] = true
		o, there := stored[r.order]
		switch kept := there && (!r.cancelled || o.Status == "cancelled"); {
		case c.loss.certain(r):
			require.False(c.t, kept, "the change of order %s came after the backup, and is still there", r.order)
			lost++
		case !kept && !c.loss.possible(r):
			missing++
		}
	}
	require.Zero(c.t, missing, "of %d answers of success, %d are lost", len(c.answers()), missing)
	require.Equal(c.t, c.loss != loss{}, lost > 0, "the test is to place orders between the backup and the stop")
	for id := range stored {
		require.True(c.t, answered[id], "order %s is there, and nobody got it as an answer", id)
	}
}

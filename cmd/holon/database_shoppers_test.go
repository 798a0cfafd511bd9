package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// shoppers are clients that come to several gateways in bursts, so that their writes share commits. They note each response.
type shoppers struct {
	t      testing.TB
	people []*person
	ids    []string
	urls   []string
	// leave has the clients finish what they are at, and waits for them.
	leave func()

	mu sync.Mutex
	// purchases are all orders that were asked for. The price of each is its position, from 1, by which its order is found.
	purchases         []*purchase
	responses         []clientResponse
	answered, refused int
}

// purchase is what a client knows of an order that it has asked for.
type purchase struct {
	// id is what a 201 has told, empty without one.
	id string
	// doubtful says that a request ended with something other than 201 or 503, so that the order may have been made.
	doubtful bool
}

// clientResponse is the end of one request. The code 0 is a connection that broke.
type clientResponse struct {
	answer
	method, path string
	began, ended time.Time
}

func (r clientResponse) String() string {
	return fmt.Sprintf("%s %s at %s, after %s: %d %s", r.method, r.path, r.began.Format("15:04:05.000"), r.ended.Sub(r.began).Round(time.Millisecond), r.code, r.raw)
}

// openShop has 16 clients come at once, 10 times a second.
func openShop(t testing.TB, urls ...string) *shoppers {
	t.Helper()
	const burst, every, clients, people = 16, 100 * time.Millisecond, 64, 4
	s := &shoppers{t: t, urls: urls}
	for i := range people {
		p := &person{t: t, url: urls[0]}
		s.people, s.ids = append(s.people, p), append(s.ids, p.register(fmt.Sprintf("user%d@example.com", i)))
	}
	come, stop := make(chan struct{}), make(chan struct{})
	var running sync.WaitGroup
	for n := range clients {
		running.Go(func() {
			for last := ""; ; {
				select {
				case <-stop:
					return
				case <-come:
				}
				last = s.visit(*s.people[n%people], last)
			}
		})
	}
	running.Go(func() {
		for tick := time.Tick(every); ; {
			select {
			case <-stop:
				return
			case <-tick:
			}
			for range burst {
				select {
				case come <- struct{}{}:
				default: // all clients wait for a response
				}
			}
		}
	})
	s.leave = sync.OnceFunc(func() { close(stop); running.Wait() })
	t.Cleanup(s.leave)
	return s
}

// visit mostly orders, and sometimes reads or cancels the client's last order. It returns the order that was placed.
func (s *shoppers) visit(p person, last string) string {
	switch kind := rand.IntN(10); {
	case kind == 0 && last != "":
		s.insist(func() bool {
			return s.send(p, 200, "POST", "/orders/"+last+"/cancel", "", "Idempotency-Key", "cancel-"+last).code == 200
		})
	case kind == 1 && last != "":
		s.insist(func() bool { return s.send(p, 200, "GET", "/orders/"+last, "").code == 200 })
	case kind == 2:
		s.insist(func() bool { return s.send(p, 200, "GET", "/orders?limit=5", "").code == 200 })
	case kind == 3: // without a key, so never again
		return s.prepare(p, false)()
	case kind == 4: // one who gives up
		return s.prepare(p, true)()
	case kind == 5: // a double click, and a reload after it
		order := s.prepare(p, true)
		var clicks sync.WaitGroup
		for range 2 {
			clicks.Go(func() { order() })
		}
		clicks.Wait()
		return order()
	default:
		order := s.prepare(p, true)
		s.insist(func() bool { last = order(); return last != "" })
		return last
	}
	return ""
}

// prepare returns a function that sends the same new order each time, and returns its id if the response is 201.
func (s *shoppers) prepare(p person, withKey bool) func() string {
	known := &purchase{}
	s.mu.Lock()
	s.purchases = append(s.purchases, known)
	price := len(s.purchases)
	s.mu.Unlock()
	body := fmt.Sprintf(`{"currency":%q,"items":[{"sku":"book-1","quantity":1,"unit_price":%d}]}`, []string{"EUR", "JPY"}[price%2], price)
	var headers []string
	if withKey {
		headers = []string{"Idempotency-Key", fmt.Sprint("order-", price)}
	}
	return func() string {
		a := s.send(p, 201, "POST", "/orders", body, headers...)
		s.mu.Lock()
		defer s.mu.Unlock()
		if a.code != 201 {
			known.doubtful = known.doubtful || a.code != 503
			return ""
		}
		id := a.field(s.t, "id")
		if known.id != "" && known.id != id {
			s.t.Errorf("purchase %d was answered with the orders %s and %s", price, known.id, id)
		}
		known.id = id
		return id
	}
}

// send makes one request at any gateway. It must succeed with the code, or fail by the server's fault.
func (s *shoppers) send(p person, code int, method, path, body string, headers ...string) answer {
	p.url = s.urls[rand.IntN(len(s.urls))]
	r := clientResponse{method: method, path: path, began: time.Now()}
	var err error
	if r.answer, err = p.try(method, path, body, headers...); err != nil {
		r.raw = []byte(err.Error())
	}
	r.ended = time.Now()
	if r.code != code && r.code != 0 && r.code < 500 {
		s.t.Errorf("%s", r)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.responses = append(s.responses, r)
	switch r.code {
	case code:
		s.answered++
	case 503:
		s.refused++
	}
	return r.answer
}

// insist retries as a client would, until it succeeds or the test has failed.
func (s *shoppers) insist(succeeds func() bool) {
	for began := time.Now(); !succeeds() && !s.t.Failed(); {
		if time.Since(began) > time.Minute {
			s.t.Error("a client has retried for a minute")
		}
		select {
		case <-s.t.Context().Done():
			return
		case <-time.After(time.Duration(50+rand.IntN(200)) * time.Millisecond):
		}
	}
}

// awaitAnswers waits until so many more requests have succeeded, awaitRefusals until so many more have got 503.
func (s *shoppers) awaitAnswers(n int) { s.t.Helper(); s.await(n, &s.answered) }

func (s *shoppers) awaitRefusals(n int) { s.t.Helper(); s.await(n, &s.refused) }

func (s *shoppers) await(more int, count *int) {
	s.t.Helper()
	now := func() int {
		s.mu.Lock()
		defer s.mu.Unlock()
		return *count
	}
	before := now()
	require.Eventually(s.t, func() bool { return now() >= before+more || s.t.Failed() }, time.Minute, 5*time.Millisecond, "responses so far: %s", s)
	require.False(s.t, s.t.Failed(), "responses so far: %s", s)
}

// String counts the responses by their codes.
func (s *shoppers) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	codes := make(map[int]int)
	for _, r := range s.responses {
		codes[r.code]++
	}
	return fmt.Sprint(codes)
}

// requireNone fails if there is such a response.
func (s *shoppers) requireNone(what string, is func(clientResponse) bool) {
	s.t.Helper()
	s.mu.Lock()
	found := slices.DeleteFunc(slices.Clone(s.responses), func(r clientResponse) bool { return !is(r) })
	s.mu.Unlock()
	if len(found) > 0 {
		s.t.Errorf("%d responses are %s; the first and the last:\n%s\n%s", len(found), what, found[0], found[len(found)-1])
	}
}

// requireExact has the clients leave and waits for the last effect. Each order that got a 201 is there once, one that got only 503 is
// not there, and any other at most once. What user counts, which it knows by events alone, is what order has.
func (s *shoppers) requireExact(nodes ...*process) {
	s.t.Helper()
	s.leave()
	for _, n := range nodes {
		n.AwaitDelivered()
	}
	stored := make(map[int64][]string)
	for i, p := range s.people {
		for id, o := range p.exact(s.ids[i]) {
			stored[o.Total] = append(stored[o.Total], id)
		}
	}
	refused, doubtful := 0, 0
	for i, known := range s.purchases {
		switch ids := stored[int64(i+1)]; {
		case known.id != "":
			require.Equal(s.t, []string{known.id}, ids, "purchase %d got a 201", i+1)
		case known.doubtful:
			doubtful++
			require.LessOrEqual(s.t, len(ids), 1, "purchase %d has the orders %v", i+1, ids)
		default:
			refused++
			require.Empty(s.t, ids, "purchase %d got only 503", i+1)
		}
	}
	s.t.Logf("responses %s; %d orders, all counted once; clients gave up %d after 503 and %d in doubt", s, len(stored), refused, doubtful)
}

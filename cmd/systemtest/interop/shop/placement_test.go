package shop

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"

	"shop/bank"
)

// most is what the tests' banks pay for an order.
const most = 900

// story is what came of a journey: what the customer was told in the end, the events by topic, and what the bank knows.
type story struct {
	orders   []string
	events   map[string]int
	payments []bank.Payment
}

// TestPlacements pays, refuses and cancels the same orders on one node and on several. What comes of them is the same.
func TestPlacements(t *testing.T) {
	testenv.Proof(t)
	t.Parallel()
	var mu sync.Mutex
	stories := make(map[string]story)
	t.Run("all", func(t *testing.T) {
		for _, groups := range placements() {
			t.Run(nameOf(groups), func(t *testing.T) {
				t.Parallel()
				s := travel(t, groups)
				mu.Lock()
				defer mu.Unlock()
				stories[nameOf(groups)] = s
			})
		}
	})
	want := stories["gateway+order+payment+registry+user"]
	require.Len(t, want.orders, 4)
	for name, s := range stories {
		require.Equal(t, want, s, name)
	}
}

func travel(t *testing.T, groups [][]string) (s story) {
	m := &mood{}
	b := &bank.Bank{MaxAmount: most, InjectFault: m.answer}
	server := httptest.NewServer(b)
	defer server.Close()
	shop := open(t, server.URL, groups)
	me := signUp(t, shop.url)

	var ids []string
	for i, change := range []struct {
		price int
		state string
		// begin comes before the order, and end after it.
		begin func()
		end   func(id string)
	}{
		{price: most, state: "confirmed"},
		{price: most + 1, state: "cancelled"},
		{price: 200, state: "cancelled", begin: m.close, end: func(id string) {
			require.Equal(t, http.StatusOK, me.ask("POST", "/orders/"+id+"/cancel", "", nil, nil))
			m.open()
		}},
		{price: 300, state: "confirmed", begin: m.hang},
	} {
		if change.begin != nil {
			change.begin()
		}
		id := me.order(fmt.Sprint(i), change.price).ID
		if change.end != nil {
			change.end(id)
		}
		shop.settled()
		var o map[string]any
		require.Equal(t, http.StatusOK, me.ask("GET", "/orders/"+id, "", nil, &o))
		require.Equal(t, change.state, o["status"])
		text, err := json.Marshal(o)
		require.NoError(t, err)
		s.orders = append(s.orders, varying.ReplaceAllString(string(text), "…"))
		ids = append(ids, id)
	}
	for _, id := range ids {
		s.payments = append(s.payments, b.Payments()[id])
	}
	require.Len(t, b.Payments(), len(ids), "the bank knows of nothing else")
	require.Equal(t, []int{1, 0, 0, 1}, []int{s.payments[0].Charges, s.payments[1].Charges, s.payments[2].Charges, s.payments[3].Charges})
	s.events = shop.announced()
	shop.close()
	return s
}

// varying are ids and times.
var varying = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|\d{4}-\d\d-\d\dT[0-9:.]+Z`)

// mood is how a bank behaves for a time.
type mood struct {
	mu sync.Mutex
	// closed is there while the bank takes its time with reservations.
	closed chan struct{}
	// hangs says that a request is answered when it comes again: then both are. first are those that came once.
	hangs bool
	first map[string]chan struct{}
}

func (m *mood) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = make(chan struct{})
}

func (m *mood) open() {
	m.mu.Lock()
	defer m.mu.Unlock()
	close(m.closed)
	m.closed = nil
}

func (m *mood) hang() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hangs, m.first = true, make(map[string]chan struct{})
}

func (m *mood) answer(when, what, order string) int {
	if wait := m.waits(when, what, order); wait != nil {
		<-wait
	}
	return 0
}

// waits returns what a request waits for, nil for nothing.
func (m *mood) waits(when, what, order string) <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if when == "before" && what == "reserve" && m.closed != nil {
		return m.closed
	}
	if when == "before" || !m.hangs {
		return nil
	}
	again := m.first[what+order]
	if again == nil {
		again = make(chan struct{})
		m.first[what+order] = again
		return again
	}
	select {
	case <-again: // a third time
	default:
		close(again)
	}
	return nil
}

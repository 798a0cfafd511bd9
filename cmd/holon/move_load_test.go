//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// steadyShop is shoppers who send at a fixed rate, whether earlier requests are answered or not, and never retry.
type steadyShop struct {
	*shoppers
	every time.Duration
	// lastOrder is the id of an order that was placed a moment ago.
	lastOrder atomic.Pointer[string]
	began     time.Time
	took      time.Duration
}

// newSteadyShop signs up and places one order. Its clients are on the machine of their gateway.
func newSteadyShop(t *testing.T, email string, perSecond int, gateways ...*site) *steadyShop {
	t.Helper()
	var urls []string
	for _, g := range gateways {
		urls = append(urls, g.URL)
	}
	dial := func(_ context.Context, _, addr string) (net.Conn, error) {
		return gateways[slices.Index(urls, "http://"+addr)].net.dial(addr)
	}
	// A pause leaves spare connections that have carried no request. The client closes them before the gateway does, or a request could meet that.
	pool := &http.Transport{DialContext: dial, MaxIdleConnsPerHost: 1000, IdleConnTimeout: time.Second}
	p := &person{t: t, url: urls[0], client: &http.Client{Transport: pool}}
	t.Cleanup(p.client.CloseIdleConnections)
	id := p.register(email)
	s := &steadyShop{shoppers: &shoppers{t: t, urls: urls, people: []*person{p}, ids: []string{id}}, every: time.Second / time.Duration(perSecond)}
	first := s.prepare(*p, true)()
	require.NotEmpty(t, first, "%v", s.responses)
	s.lastOrder.Store(&first)
	return s
}

// open begins to send, until leave. It forgets the responses so far, but not the orders.
func (s *steadyShop) open() {
	s.responses, s.began = nil, time.Now()
	stop := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for n := 0; ; n++ {
			select {
			case <-stop:
				return
			case <-time.After(time.Until(s.began.Add(time.Duration(n) * s.every))): // a ticker would drop requests on a busy machine
			}
			running.Go(func() { s.request(n) })
		}
	})
	s.leave = sync.OnceFunc(func() { close(stop); s.took = time.Since(s.began); running.Wait() })
	s.t.Cleanup(s.leave)
}

// request mostly orders, with a key or without. Each order and cancellation is an event for user.
func (s *steadyShop) request(n int) {
	p, last := *s.people[0], *s.lastOrder.Load()
	switch n % 10 {
	case 0:
		s.send(p, 200, "POST", "/orders/"+last+"/cancel", "", "Idempotency-Key", "cancel-"+last)
	case 3:
		s.send(p, 200, "GET", "/orders/"+last, "")
	case 6:
		s.send(p, 200, "GET", "/users/"+s.ids[0], "")
	default:
		if id := s.prepare(p, n%2 == 0)(); id != "" {
			s.lastOrder.Store(&id)
		}
	}
}

// requireKept is requireExact, and requires that each cancellation that was answered is there too.
func (s *steadyShop) requireKept(nodes ...*process) {
	s.t.Helper()
	s.requireExact(nodes...)
	status := make(map[string]string)
	for _, o := range s.people[0].allOrders() {
		status["/orders/"+o.ID+"/cancel"] = o.Status
	}
	for _, r := range s.responses {
		if strings.HasSuffix(r.path, "/cancel") && r.code == 200 {
			require.Equal(s.t, "cancelled", status[r.path], "%s", r)
		}
	}
}

func hasFailed(r clientResponse) bool { return r.code != 200 && r.code != 201 }

// summary tells of the responses since open. Call it after leave.
func (s *steadyShop) summary() string {
	refused, unknown := 0, 0
	for _, r := range s.responses {
		if r.code == 503 {
			refused++
		} else if hasFailed(r) {
			unknown++
		}
	}
	wait := func(r clientResponse) time.Duration { return r.ended.Sub(r.began) }
	longest := slices.MaxFunc(s.responses, func(a, b clientResponse) int { return cmp.Compare(wait(a), wait(b)) })
	return fmt.Sprintf("%d requests (%.0f/s), %d refused, %d with an unknown outcome, longest wait %s",
		len(s.responses), float64(len(s.responses))/s.took.Seconds(), refused, unknown, wait(longest).Round(time.Millisecond))
}

package modules_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/storage"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/web"
)

func ringTopic(name string) contract.Topic[ring] {
	return contract.Topic[ring]{Name: name, Schema: 1, Key: rang.Key, Version: rang.Version}
}

var (
	sell            = contract.Method[ring, pong]{Name: "shop.sell", Callers: []contract.Caller{"z"}}
	shopPing        = method("shop", "books")
	sold            = ringTopic("shop.sold")
	booked          = ringTopic("books.booked")
	booksSubscriber = contract.Subscriber{Name: "books.sales", Topics: []contract.AnyTopic{sold}}
	shopSubscriber  = contract.Subscriber{Name: "shop.settle", Topics: []contract.AnyTopic{booked}}
)

// trade consists of two modules, shop and books, that subscribe to each other's events. For each event of shop, books also calls shop.
type trade struct {
	mu sync.Mutex
	// committed holds the events from books that shop has committed, by key.
	committed map[string][]int64
	// failedBack counts the failed calls from books to shop.
	failedBack atomic.Int64
}

func (tr *trade) committedFor(key string) []int64 {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return slices.Clone(tr.committed[key])
}

func (tr *trade) shop() modules.Module {
	return modules.New(contract.Contract{Module: "shop", Major: 1, Methods: []contract.Described{sell, shopPing}, Topics: []contract.AnyTopic{sold}},
		withNotebook(), modules.Serve(nil, func(b *notebook, o *events.Outbox) []rpc.Handler {
			return []rpc.Handler{
				rpc.Handle(shopPing, func(context.Context, ping) (pong, error) { return pong{}, nil }),
				rpc.Handle(sell, func(ctx context.Context, r ring) (pong, error) {
					return pong{}, b.q.Write(ctx, func(ctx context.Context, _ sqlconn.DBTX) error { return o.Publish(ctx, sold.Fact(r)) })
				}),
			}
		}), modules.Subscribe(shopSubscriber, modules.On(booked, func(ctx context.Context, r ring) error {
			return storage.AfterCommit(ctx, func() {
				tr.mu.Lock()
				defer tr.mu.Unlock()
				tr.committed[r.Bell] = append(tr.committed[r.Bell], r.N)
			})
		})))
}

func (tr *trade) books() modules.Module {
	return modules.New(contract.Contract{Module: "books", Major: 1, Topics: []contract.AnyTopic{booked}},
		withNotebook(), modules.Subscribe(booksSubscriber,
			modules.Job(sold, func(ctx context.Context, _ ring, l rpc.Link) error {
				_, err := rpc.Bind(l, shopPing)(ctx, ping{})
				if err != nil {
					tr.failedBack.Add(1)
				}
				return err
			}),
			modules.On(sold, func(ctx context.Context, r ring, o *events.Outbox) error { return o.Publish(ctx, booked.Fact(r)) })))
}

// load runs steps again and again, each in a goroutine of its own. An error fails the test.
type load struct {
	t      *testing.T
	rounds []*atomic.Int64
	over   atomic.Bool
	all    sync.WaitGroup
}

// add runs a step repeatedly, and passes it the number of the round, starting at 1.
func (l *load) add(step func(round int64) error) *atomic.Int64 {
	rounds := new(atomic.Int64)
	l.rounds = append(l.rounds, rounds)
	l.all.Go(func() {
		for tick := time.Tick(2 * time.Millisecond); !l.over.Load(); <-tick {
			if err := step(rounds.Load() + 1); err != nil {
				l.t.Error(err)
			}
			rounds.Add(1)
		}
	})
	return rounds
}

// awaitProgress waits until every step has made more rounds.
func (l *load) awaitProgress() {
	for _, rounds := range l.rounds {
		before := rounds.Load()
		require.Eventually(l.t, func() bool { return rounds.Load() > before+2 }, time.Minute, time.Millisecond)
	}
}

func (l *load) stop() {
	l.over.Store(true)
	l.all.Wait()
}

func TestMoveUnderCallsAndEvents(t *testing.T) {
	testenv.Concurrent(t)
	t.Parallel()
	tr := &trade{committed: make(map[string][]int64)}
	s := newTestCluster(t, tr.shop(), tr.books(), toy("z", []contract.Caller{"z"}))
	a, b, c := s.start("a", "books", "shop"), s.start("b", "z"), s.start("c")
	l, sales := &load{t: t}, make(map[string]*atomic.Int64)
	defer l.stop()
	for key, n := range map[string]*clusterNode{"source": a, "target": b, "third": c} {
		link := n.calls.For("z")
		sells, named := rpc.Bind(link, sell), dispatch.BindAt(link, method("z", "z"))
		sales[key] = l.add(func(round int64) error {
			// On a busy machine the calls would outrun the events, and the backlog would grow without limit.
			for tick := time.Tick(5 * time.Millisecond); int(round) > len(tr.committedFor(key))+50 && !l.over.Load(); {
				<-tick
			}
			_, err := sells(t.Context(), ring{Bell: key, N: round})
			return err
		})
		l.add(func(int64) error { // this connection was opened before the module moved to that node
			if faults := n.Check(t.Context()); len(faults) > 0 {
				return fmt.Errorf("the %s is not ready: %v", key, faults)
			}
			_, err := named(t.Context(), "b", ping{})
			return err
		})
	}
	for _, way := range [][2]*clusterNode{{a, b}, {b, a}, {a, c}, {c, b}} {
		l.awaitProgress()
		s.move("shop", way[0], way[1])
	}
	l.awaitProgress()
	l.stop()

	require.Equal(t, [][]string{{"books"}, {"shop", "z"}, nil}, [][]string{a.Placed(), b.Placed(), c.Placed()})
	for key, n := range sales {
		var want []int64
		for round := range n.Load() {
			want = append(want, round+1)
		}
		require.Eventually(t, func() bool { return len(tr.committedFor(key)) >= len(want) }, time.Minute, time.Millisecond)
		require.Equal(t, want, tr.committedFor(key), "each once, in order")
	}
	require.Zero(t, tr.failedBack.Load())
}

func TestHandlerMovesBehindAGateway(t *testing.T) {
	t.Parallel()
	s := newTestCluster(t, gatewayfx.Module(), userfx.Module(), modules.New(contract.Contract{Module: "market", Major: 1}, modules.Handler(modules.HTTP{
		Prefix: "/market/", Access: web.Public,
		Handler: func(n modules.Node) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body) // the test compares it
				_, _ = io.WriteString(w, string(body)+n.Name)
			})
		},
	})))
	a, b := s.start("a", "market"), s.start("b", "gateway")
	ask := func() *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		b.api.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/market/", strings.NewReader("on ")))
		return w
	}
	l := &load{t: t}
	defer l.stop()
	l.add(func(int64) error {
		if w := ask(); w.Code != http.StatusOK {
			return fmt.Errorf("%d: %s", w.Code, w.Body)
		}
		return nil
	})
	for range 2 {
		l.awaitProgress()
		s.move("market", a, b)
		require.Equal(t, "on b", ask().Body.String())
		l.awaitProgress()
		s.move("market", b, a)
		require.Equal(t, "on a", ask().Body.String())
	}
}

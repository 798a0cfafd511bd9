//go:build linux

package systemtest

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/storage/steps"
	"holon/transport/runtime/testkit/testenv"
)

var buildFlowShop = sync.OnceValues(func() (string, error) { return goBuild("testdata/checkoutflow", "checkoutflow") })

// beginFlowTest builds the program, and makes the test parallel.
func beginFlowTest(t *testing.T) {
	t.Helper()
	_, err := buildFlowShop()
	require.NoError(t, err)
	t.Parallel()
}

// flowOrder is an order whose run is paused at a point, such as "after charge". At the point "await" it waits for the bank.
//
// Its fate is "paid", "unpaid", "refused" (paid, but it cannot be shipped) or "overdue" (the bank never responds).
type flowOrder struct{ fate, point string }

func (o flowOrder) id() string { return o.fate + "-" + strings.ReplaceAll(o.point, " ", "-") }

// path returns the calls of the order's run, and its wait.
func (o flowOrder) path() []string {
	return append([]string{"reserve", "charge", "await"}, map[string][]string{
		"paid": {"ship"}, "refused": {"ship", "refund", "release"}, "unpaid": {"refund", "release"}, "overdue": {"refund", "release"}}[o.fate]...)
}

// position returns the index of the order's point in its path.
func (o flowOrder) position() int {
	return slices.IndexFunc(o.path(), func(verb string) bool { return strings.HasSuffix(o.point, verb) })
}

// ordersAtEveryPoint returns an order for each point on the paths of these fates.
func ordersAtEveryPoint(fates ...string) (orders []flowOrder) {
	for _, fate := range fates {
		for _, verb := range (flowOrder{fate: fate}).path() {
			if verb == "await" {
				orders = append(orders, flowOrder{fate, verb})
			} else {
				orders = append(orders, flowOrder{fate, "before " + verb}, flowOrder{fate, "after " + verb})
			}
		}
	}
	return orders
}

// flowCounters are an order's items in module stock, and its cents in module payment.
type flowCounters struct{ Reserved, Released, Shipped, Charged, Refunded int }

// countersAfter returns the counters that these calls must leave.
func (o flowOrder) countersAfter(calls []string) flowCounters {
	done := make(map[string]int)
	for _, verb := range calls {
		done[verb] = 1
	}
	if o.fate == "refused" {
		done["ship"] = 0
	}
	return flowCounters{3 * done["reserve"], 3 * done["release"], 3 * done["ship"], 500 * done["charge"], 500 * done["refund"]}
}

// overdueDeadline is long enough for a run to reach its wait on a busy machine.
const overdueDeadline = 4 * time.Second

// flowShop runs testdata/checkoutflow, and is the server that its package probe reports to.
type flowShop struct {
	t       *testing.T
	program nodetest.Program
	// database is empty on SQLite.
	dir, database string
	// gateway gets the test's requests.
	gateway *process

	mu sync.Mutex
	// arrivals counts how often the program has reached each SUBJECT/POINT. It waits there while pauses has an open channel.
	arrivals map[string]int
	pauses   map[string]chan struct{}
}

var flowEngines = []string{"SQLite", "PostgreSQL"}

// newFlowShop starts no node.
func newFlowShop(t *testing.T, engine string) *flowShop {
	s := &flowShop{t: t, dir: t.TempDir(), arrivals: make(map[string]int), pauses: make(map[string]chan struct{})}
	probe := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		s.arrivals[r.URL.Path[1:]]++
		pause := s.pauses[r.URL.Path[1:]]
		s.mu.Unlock()
		if pause != nil {
			select {
			case <-pause:
			case <-r.Context().Done():
			}
		}
	}))
	t.Cleanup(probe.Close)
	path, _ := buildFlowShop() // beginFlowTest has checked the error
	// With this timeout, only a fault ends a paused step.
	s.program = nodetest.Program{Path: path, Env: []string{"CHECKOUT_PROBE=" + probe.URL, "HOLON_DELIVERY_TIMEOUT=5m"}}
	if engine == "PostgreSQL" {
		testenv.LongProof(t) // the claims of a killed node alone last 10 s
		s.database = postgrestest.Database(t)
		s.program.Run(t, "db", "init", s.database)
	}
	return s
}

func (s *flowShop) withDatabase(args ...string) []string {
	if s.database == "" {
		return args
	}
	return append(args, "--database", s.database, "--database-connections", "4")
}

// start starts a node. It becomes the gateway unless that is running.
func (s *flowShop) start(args ...string) *process {
	s.t.Helper()
	n := startProgram(s.t, s.program, s.dir, s.withDatabase(args...)...)
	if s.gateway == nil || !s.gateway.Running() {
		s.gateway = n
	}
	return n
}

// kill requires that SIGKILL, and nothing earlier, ends a node.
func (s *flowShop) kill(n *process) {
	s.t.Helper()
	n.Kill()
	require.Equal(s.t, syscall.SIGKILL, n.Cmd.ProcessState.Sys().(syscall.WaitStatus).Signal())
}

func (s *flowShop) pause(subject, point string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pauses[subject+"/"+point] = make(chan struct{})
}

func (s *flowShop) resume(subject, point string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.pauses[subject+"/"+point])
}

func (s *flowShop) arrivalCounts() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.arrivals)
}

func (s *flowShop) awaitArrivals(subject, point string, count int) {
	s.t.Helper()
	require.Eventually(s.t, func() bool { return s.arrivalCounts()[subject+"/"+point] >= count }, time.Minute, 10*time.Millisecond,
		"%s has not reached %q %d times", subject, point, count)
}

// request decodes a response into out. It repeats the request while the gateway cannot reach the module.
func (s *flowShop) request(method, path string, out any) {
	s.t.Helper()
	for began := time.Now(); ; <-time.After(50 * time.Millisecond) {
		r, err := (&apiClient{t: s.t, url: s.gateway.URL}).send(method, path, "")
		require.NoError(s.t, err)
		if r.code != http.StatusServiceUnavailable || time.Since(began) > time.Minute {
			require.Equal(s.t, http.StatusOK, r.code, "%s %s: %s", method, path, r.body)
			require.NoError(s.t, json.Unmarshal(r.body, out))
			return
		}
	}
}

func (s *flowShop) placeWithDeadline(o flowOrder, deadline time.Duration) {
	s.t.Helper()
	s.request("POST", fmt.Sprint("/checkout/", o.id(), "?deadline=", deadline), new(any))
}

// settle sends the bank's decision, if the order gets one.
func (s *flowShop) settle(o flowOrder) {
	s.t.Helper()
	if o.fate != "overdue" {
		s.request("POST", fmt.Sprint("/payment/", o.id(), "?paid=", o.fate != "unpaid"), new(any))
	}
}

func (s *flowShop) state(o flowOrder) (run steps.State) {
	s.t.Helper()
	s.request("GET", "/checkout/"+o.id(), &run)
	return run
}

func (s *flowShop) counters(o flowOrder) (c flowCounters) {
	s.t.Helper()
	s.request("GET", "/stock/"+o.id(), &c)
	s.request("GET", "/payment/"+o.id(), &c)
	return c
}

// awaitStatus fails at once if the run is parked, or ends in another way.
func (s *flowShop) awaitStatus(o flowOrder, want steps.Status) steps.State {
	s.t.Helper()
	for began := time.Now(); ; <-time.After(50 * time.Millisecond) {
		run := s.state(o)
		if slices.Contains([]steps.Status{want, steps.Parked, steps.Done, steps.Undone}, run.Status) || time.Since(began) > time.Minute {
			require.Equal(s.t, want, run.Status, "%+v", run)
			return run
		}
	}
}

// place starts runs, and returns when each is at its point with the effects so far. The bank's decision comes early, unless the point is
// "await".
func (s *flowShop) place(orders ...flowOrder) []flowOrder {
	s.t.Helper()
	for _, o := range orders {
		if o.point != "await" {
			s.pause(o.id(), o.point)
			s.settle(o)
		}
		if o.fate == "overdue" {
			s.placeWithDeadline(o, overdueDeadline)
		} else {
			s.request("POST", "/checkout/"+o.id(), new(any))
		}
	}
	for _, o := range orders {
		if o.point == "await" {
			s.awaitArrivals(o.id(), "after charge", 1)
			s.awaitStatus(o, steps.Waiting)
		} else {
			s.awaitArrivals(o.id(), o.point, 1)
		}
		done := o.path()[:o.position()+strings.Count(o.point, "after")]
		require.Equal(s.t, o.countersAfter(done), s.counters(o), o.id())
	}
	return orders
}

// placeAtEveryPoint places orders of all fates. The overdue order that waits comes last, so that its deadline is still ahead.
func (s *flowShop) placeAtEveryPoint() []flowOrder {
	s.t.Helper()
	overdue := ordersAtEveryPoint("overdue")
	wait := slices.Index(overdue, flowOrder{"overdue", "await"})
	return append(s.place(append(overdue[wait+1:], ordersAtEveryPoint("paid", "unpaid", "refused")...)...), s.place(overdue[wait])...)
}

// awaitRepeats waits until each paused call is made again, which shows that the fault has interrupted it.
func (s *flowShop) awaitRepeats(orders []flowOrder) {
	s.t.Helper()
	began := time.Now()
	for _, o := range orders {
		if o.point != "await" {
			s.awaitArrivals(o.id(), o.point, 2)
		}
	}
	s.t.Logf("%d runs; all interrupted calls were repeated after %s", len(orders), time.Since(began))
}

// finish lets the runs go on, and requires that status, money and stock agree with each order's fate.
func (s *flowShop) finish(orders ...flowOrder) {
	s.t.Helper()
	for _, o := range orders {
		if o.point == "await" {
			s.settle(o)
		} else {
			s.resume(o.id(), o.point)
		}
	}
	for _, o := range orders {
		want := steps.Undone
		if o.fate == "paid" {
			want = steps.Done
		}
		reason := map[string]string{"unpaid": "unpaid", "refused": "refused", "overdue": "deadline_exceeded"}[o.fate]
		require.Equal(s.t, reason, s.awaitStatus(o, want).Reason, o.id())
		require.Equal(s.t, o.countersAfter(o.path()), s.counters(o), o.id())
		for _, verb := range o.path()[:o.position()] {
			require.LessOrEqual(s.t, s.arrivalCounts()[o.id()+"/before "+verb], 1, "%s has repeated the finished call %s", o.id(), verb)
		}
	}
}

//go:build linux

package systemtest

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
	"holon/transport/runtime/testkit/testenv"
)

// sequenceSteps is how many procedures a sequence has.
const sequenceSteps = 10

// TestRandomSequences checks that two nodes match a model after each step of random sequences of backups, moves, restarts,
// restores and deploys. HOLON_TEST_SEEDS=7,12 runs only those seeds.
func TestRandomSequences(t *testing.T) {
	testenv.Deep(t)
	if !testenv.Proving() { // the long form keeps all cores busy for minutes, which would overload the nodes of other tests
		t.Parallel()
	}
	// A sequence waits most of the time, so more of them run at once than -parallel would allow.
	turns := make(chan struct{}, 5*runtime.GOMAXPROCS(0))
	var running sync.WaitGroup
	for _, seed := range sequenceSeeds(t) {
		turns <- struct{}{}
		running.Go(func() {
			defer func() { <-turns }()
			t.Run(fmt.Sprint(seed), func(t *testing.T) { newSequence(t, seed).run() })
		})
	}
	running.Wait()
}

func sequenceSeeds(t *testing.T) (seeds []uint64) {
	t.Helper()
	switch given := os.Getenv("HOLON_TEST_SEEDS"); {
	case given != "":
		for text := range strings.SplitSeq(given, ",") {
			seed, err := strconv.ParseUint(text, 10, 64)
			require.NoError(t, err, "HOLON_TEST_SEEDS")
			seeds = append(seeds, seed)
		}
	case testenv.Proving():
		for seed := range uint64(100) {
			seeds = append(seeds, seed+1)
		}
	default:
		// Release 0.3 fails with these: it miscounts after a second restore (12) or an undone one (32), does not run the module of a restored
		// target (15), and lets a restored node throw out a serving one (21). A change to the random choices needs new seeds.
		seeds = []uint64{12, 15, 21, 32}
	}
	return seeds
}

// sequence is one seed's cluster, its model, and its only customer.
type sequence struct {
	t *testing.T
	// random makes the choices of sequenceProcedures. deploys has a generator of its own, so that it does not change those.
	random, deploys *rand.Rand
	nodes           *sequenceNodes
	model           *shopModel

	customer *apiClient
	account  string
	// writes counts the customer's writes. currencies has the currency of each order, including those that a restore has undone.
	writes     int
	currencies map[string]string
}

func newSequence(t *testing.T, seed uint64) *sequence {
	t.Helper()
	s := &sequence{t: t, random: rand.New(rand.NewPCG(seed, 0)), deploys: rand.New(rand.NewPCG(seed, 1)), model: newShopModel(), customer: &apiClient{t: t}, currencies: map[string]string{}}
	s.nodes = newSequenceNodes(t, s.oneIn(2))
	t.Cleanup(func() { // it runs after the nodes have logged their output
		if t.Failed() || testing.Verbose() {
			t.Logf("HOLON_TEST_SEEDS=%d has typed:\n%s", seed, strings.Join(s.nodes.transcript, "\n"))
		}
	})
	return s
}

func (s *sequence) run() {
	s.nodes.start("a")
	s.customer.url = s.nodes.running["a"].URL
	s.account = s.customer.register("ada@example.com")
	s.writeAndCheck()
	backUpRunningNode(s)

	var weighted []func(*sequence) bool
	for _, p := range sequenceProcedures {
		weighted = append(weighted, slices.Repeat([]func(*sequence) bool{p.run}, p.weight)...)
	}
	for range sequenceSteps {
		for !pickOne(s, weighted)(s) {
			continue
		}
		s.writeAndCheck()
		if s.nodes.releases != nil && s.deploys.IntN(3) == 0 {
			[]func(*sequence){deployChangedProgram, deployChangedProgram, goBack}[s.deploys.IntN(3)](s)
			s.check()
			awaitContinuousBackups(s)
		}
	}
	for node := range s.nodes.running {
		s.nodes.stop(node, false)
	}
}

func (s *sequence) oneIn(n int) bool { return s.random.IntN(n) == 0 }

func (s *sequence) pickNode() string { return pickOne(s, slices.Sorted(maps.Keys(s.nodes.running))) }

func pickOne[T any](s *sequence, choices []T) T { return choices[s.random.IntN(len(choices))] }

// writeAndCheck ends a step. The customer writes first, before the nodes have had time to correct each other.
func (s *sequence) writeAndCheck() {
	s.t.Helper()
	if s.writes == 0 || !s.oneIn(5) {
		s.write()
	}
	s.check()
	awaitContinuousBackups(s)
}

// write places some orders, may cancel one, and changes the customer's name.
func (s *sequence) write() {
	s.t.Helper()
	orders, placed := s.model.data["order"], 1+s.random.IntN(3)
	s.nodes.record("  the customer places %d order(s)", placed)
	for range placed {
		s.placeOrder()
	}
	if id := pickOne(s, slices.Sorted(maps.Keys(orders))); orders[id] == "created" && s.oneIn(2) {
		s.nodes.record("  the customer cancels %s", id)
		s.request(200, "POST", "/orders/"+id+"/cancel", "")
		orders[id] = "cancelled"
	}
	name := fmt.Sprint("Ada ", s.writes)
	s.request(200, "PATCH", "/users/"+s.account, `{"name":"`+name+`"}`)
	s.model.data["user"]["name"] = name
}

func (s *sequence) placeOrder() {
	s.t.Helper()
	s.writes++
	order := s.request(201, "POST", "/orders", orderBody(s.writes), "Idempotency-Key", fmt.Sprint("order-", s.writes))
	id := order.field(s.t, "id")
	s.model.data["order"][id], s.currencies[id] = "created", order.field(s.t, "currency")
}

// request repeats a request while its module is unavailable, and requires a status code.
func (s *sequence) request(code int, method, path, body string, headers ...string) (a apiResponse) {
	s.t.Helper()
	s.customer.url = s.nodes.running["a"].URL
	s.await(func() (err error) {
		if a, err = s.customer.send(method, path, body, headers...); err == nil && a.code == http.StatusServiceUnavailable {
			err = fmt.Errorf("%s %s: %s", method, path, a.body)
		}
		return err
	})
	require.Equal(s.t, code, a.code, "%s %s: %s", method, path, a.body)
	return a
}

// check compares the cluster with the model. The first response of each module must have the right data. Only the counts may take a while.
func (s *sequence) check() {
	s.t.Helper()
	var listed struct{ Items []storedOrder }
	require.NoError(s.t, json.Unmarshal(s.request(200, "GET", "/orders?limit=200", "").body, &listed))
	orders := map[string]string{}
	for _, order := range listed.Items {
		orders[order.ID] = order.Status
	}
	require.Equal(s.t, s.model.data["order"], orders, "the orders differ from the model")
	account := "/users/" + s.account
	require.Equal(s.t, s.model.data["user"]["name"], s.request(200, "GET", account, "").field(s.t, "name"), "the account differs from the model")
	s.awaitHomes()
	if s.nodes.releases != nil {
		s.awaitTally(slices.Sorted(maps.Keys(orders)))
	}

	const price = 4997 // of oneBookOrder
	want := orderSums{Totals: map[string]int64{}}
	for id, status := range orders {
		if status != "cancelled" {
			want.Count++
			want.Totals[s.currencies[id]] += price
		}
	}
	s.await(func() error {
		var counted orderSums
		require.NoError(s.t, json.Unmarshal(s.request(200, "GET", account, "").body, &counted))
		if counted.Count != want.Count || !maps.Equal(counted.Totals, want.Totals) {
			return fmt.Errorf("the counts are %v, and the orders add up to %v", counted, want)
		}
		return nil
	})
}

// awaitTally waits until the handler that moves with each release has had one effect for each order.
func (s *sequence) awaitTally(orders []string) {
	s.t.Helper()
	s.await(func() error {
		return sqlite.Peek(s.t.Context(), s.nodes.dir(s.model.home["order"]), "order", func(ctx context.Context, db sqlconn.DBTX) error {
			var tallied string
			if err := db.QueryRowContext(ctx, `SELECT coalesce(group_concat(id, ' ' ORDER BY id), '') FROM tally`).Scan(&tallied); err != nil && len(orders) > 0 {
				return err
			} else if tallied != strings.Join(orders, " ") {
				return fmt.Errorf("the tally has %s, and the orders are %s", tallied, orders)
			}
			return nil
		})
	})
}

func (s *sequence) awaitHomes() {
	s.t.Helper()
	s.await(func() error { return s.nodes.checkAgreement(s.model.home) })
}

// await polls until check returns nil. It fails the test with the last error after a minute, or as soon as a node has exited.
func (s *sequence) await(check func() error) {
	s.t.Helper()
	for deadline, pace := time.Now().Add(time.Minute), time.Tick(100*time.Millisecond); ; <-pace {
		err := check()
		s.nodes.requireRunning()
		if err == nil {
			return
		}
		require.True(s.t, time.Now().Before(deadline), "%v", err)
	}
}

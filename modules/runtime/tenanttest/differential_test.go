package tenanttest_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

var (
	tenants = []string{"acme", `Bäcker & "Söhne"`}
	numbers = []string{"1001", "1002", "1003", "1004", "1005"}
)

// scriptOf returns the random work of one tenant. All tenants draw from the same few numbers, amounts and idempotency keys.
func scriptOf(seed, tenantIndex int) (script []operation) {
	random := rand.New(rand.NewPCG(uint64(seed), uint64(tenantIndex)))
	verbs := []string{"issue", "issue", "issue", "delete", "list", "remind", "remind", "do not remind", "mail", "mail", "collect", "pay"}
	for range 60 {
		o := operation{Verb: verbs[random.IntN(len(verbs))], Invoice: invoice{Number: numbers[random.IntN(len(numbers))], Cents: 1 + random.IntN(3)}}
		o.Invoice.IsStuck = o.Verb == "mail" && random.IntN(4) == 0
		if random.IntN(3) == 0 {
			o.Once.Key = "key " + o.Invoice.Number
		}
		script = append(script, o)
	}
	return script
}

// site is one deployment. A tenant's requests go to its replicas in turn.
type site struct {
	replicas []*modulestest.Node
	programs []*program
}

func startSite(t *testing.T, p program, mode modulestest.Mode, replicas int) (s site) {
	t.Helper()
	dir := t.TempDir()
	for range replicas {
		own := new(p)
		s.programs = append(s.programs, own)
		s.replicas = append(s.replicas, modulestest.Start(t, mode, own.modules(), modulestest.Dir(dir), modulestest.NoSuperuser()))
	}
	return s
}

// advance lets time pass, and waits for all work that is due.
func (s site) advance(t *testing.T, d time.Duration) {
	t.Helper()
	s.replicas[0].Advance(t, d)
	for _, n := range s.replicas {
		n.Advance(t, 0)
	}
}

// actor does the work of one tenant, and writes down all that the tenant can observe.
type actor struct {
	site
	// id is empty in the program without tenants.
	id       string
	requests int
	diary    []string

	mu      sync.Mutex
	watched []string
}

// context has the tenant, and another value that changes with each request.
func (a *actor) context(t *testing.T) context.Context {
	t.Helper()
	if a.id == "" {
		return t.Context()
	}
	ctx, err := plan.With(as(t, a.id), a.requests)
	require.NoError(t, err)
	return ctx
}

func (a *actor) perform(t *testing.T, o operation) {
	t.Helper()
	a.requests++
	n := a.replicas[a.requests%len(a.replicas)]
	var result outcome
	var err error
	switch o.Verb {
	case "pay":
		o.Invoice.Payer = a.id
		n.Feed(t, paid, fmt.Sprint(a.id, a.requests), o.Invoice)
	case "ledger":
		result, err = modulestest.Client[Ledger](n, "ledger", contract.Gateway).Book(a.context(t), operation{Verb: "list"})
	default:
		result, err = modulestest.Client[Billing](n, "billing", contract.Gateway).Operate(a.context(t), o)
	}
	if err != nil {
		result.Text = status.From(err).Name() + ": " + status.From(err).Message
	}
	a.diary = append(a.diary, o.Verb+" "+o.Invoice.Number+": "+result.Text)
}

func (a *actor) performForEachNumber(t *testing.T, verb string) {
	t.Helper()
	for _, number := range numbers {
		a.perform(t, operation{Verb: verb, Invoice: invoice{Number: number}})
	}
}

// follow collects the events of one replica's feed until ctx ends. It also gets those of the other replicas, which have not joined.
func (a *actor) follow(ctx context.Context, following *sync.WaitGroup) {
	feed := a.programs[0].feed.Follow(ctx)
	following.Go(func() {
		for i := range feed {
			a.mu.Lock()
			a.watched = append(a.watched, fmt.Sprint(i.Number, " ", i.Cents))
			a.mu.Unlock()
		}
	})
}

// awaitWatched waits until the feed has yielded each event that the ledger has noted, and returns those events in a fixed order.
func (a *actor) awaitWatched(t *testing.T) string {
	t.Helper()
	ledger := a.diary[len(a.diary)-1]
	want := strings.Count(ledger, "issued ") + strings.Count(ledger, "due ")
	var watched []string
	require.Eventually(t, func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		watched = slices.Sorted(slices.Values(a.watched))
		return len(watched) >= want
	}, time.Minute, time.Millisecond)
	return strings.Join(watched, ", ")
}

// play runs the scripts of some tenants at the same time, and returns their diaries.
func play(t *testing.T, s site, scripts map[string][]operation) map[string][]string {
	t.Helper()
	var working, following sync.WaitGroup
	defer following.Wait()
	var actors []*actor
	for id, script := range scripts {
		a := &actor{site: s, id: id}
		actors = append(actors, a)
		ctx, stop := context.WithCancel(a.context(t))
		defer stop()
		a.follow(ctx, &following)
		working.Go(func() {
			for _, o := range script {
				a.perform(t, o)
			}
		})
	}
	working.Wait()
	s.advance(t, 2*time.Hour)
	for _, a := range actors {
		a.performForEachNumber(t, "state")
		a.performForEachNumber(t, "cancel")
	}
	s.advance(t, 0)
	diaries := make(map[string][]string)
	for _, a := range actors {
		a.performForEachNumber(t, "state")
		a.perform(t, operation{Verb: "list"})
		a.perform(t, operation{Verb: "ledger"})
		diaries[a.id] = append(a.diary, a.awaitWatched(t))
	}
	return diaries
}

// TestTenantsEndAsTheyWouldAlone has two tenants do random work with the same keys. The oracle is the program without modules.Tenant, which
// does one tenant's work on a database of its own. HOLON_TEST_SEEDS=7,12 chooses the seeds.
func TestTenantsEndAsTheyWouldAlone(t *testing.T) { //nolint:paralleltest // it sets an environment variable
	testenv.Slow(t)
	for i, seed := range seeds(t) {
		t.Run("seed="+strconv.Itoa(seed), func(t *testing.T) {
			if i > 0 && os.Getenv("HOLON_TEST_SEEDS") == "" {
				testenv.Deep(t)
			}
			compareDeployments(t, seed)
		})
	}
}

func seeds(t *testing.T) (all []int) {
	t.Helper()
	for text := range strings.SplitSeq(cmp.Or(os.Getenv("HOLON_TEST_SEEDS"), "1,2,3,4,5,6,7,8"), ",") {
		seed, err := strconv.Atoi(text)
		require.NoError(t, err)
		all = append(all, seed)
	}
	return all
}

func compareDeployments(t *testing.T, seed int) {
	t.Helper()
	scripts := make(map[string][]operation)
	alone := make(map[string][]string)
	for i, id := range tenants {
		scripts[id] = scriptOf(seed, i)
		alone[id] = play(t, startSite(t, program{}, modulestest.InProcess, 1), map[string][]operation{"": scripts[id]})[""]
	}
	onSQLite := program{hasTenants: true}
	onPostgres := program{hasTenants: true, checksAtCommit: true}
	for name, start := range map[string]func(*testing.T) site{
		"one process": func(t *testing.T) site { return startSite(t, onSQLite, modulestest.InProcess, 1) },
		"split":       func(t *testing.T) site { return startSite(t, onSQLite, modulestest.Wire, 1) },
		"split on PostgreSQL": func(t *testing.T) site {
			testenv.Deep(t)
			return startSite(t, onPostgres, modulestest.Wire.OnPostgres(), 1)
		},
		"replicas behind PgBouncer": func(t *testing.T) site {
			// The test's database is created after a failed login, which PgBouncer would otherwise retry for a minute.
			settings := []string{"server_round_robin = 1", "default_pool_size = 4", "client_login_timeout = 2", "server_login_retry = 0"}
			t.Setenv("HOLON_TEST_DATABASE", postgrestest.Pooler(t, postgrestest.Database(t), "transaction", settings...))
			return startSite(t, onPostgres, modulestest.InProcess.OnPostgres(), 2)
		},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, alone, play(t, start(t), scripts)) })
	}
}

package systemtest

import (
	"cmp"
	"slices"
	"sync"
	"testing"
	"time"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// TestPlacementsOnADatabase checks that the scenario of TestPlacements gives the same results with PostgreSQL as with SQLite. It
// includes modules on several nodes, mixed engines and PgBouncer.
func TestPlacementsOnADatabase(t *testing.T) {
	testenv.Slow(t)
	whole := []string{"gateway", "order", "registry", "user"}
	type placement struct {
		groups [][]string
		some   string // the modules that use PostgreSQL; empty means all
		pooler string // the mode of PgBouncer; empty means a direct connection
	}
	all := []placement{
		{groups: [][]string{whole, whole, whole}, pooler: "transaction"},
		{groups: [][]string{{"gateway", "registry"}, {"order"}, {"order"}, {"user"}}, some: "order"},
		{groups: [][]string{{"gateway"}, {"order"}, {"registry"}, {"user"}}, pooler: "session"},
	}
	if testenv.Proving() {
		all = append(all, placement{groups: [][]string{whole, whole, whole}})
		all = append(all, placement{groups: [][]string{{"gateway", "registry"}, {"user"}, {"user"}, {"order"}}, some: "user"})
		for _, groups := range groupings(testedProgram.ModuleNames()) {
			all = append(all, placement{groups: groups})
		}
	}
	results := map[string]scenarioResult{"files": {}}
	var mu sync.Mutex
	travelOn := func(t *testing.T, name string, groups [][]string, args ...string) {
		s := runScenario(t, groups, args...)
		mu.Lock()
		defer mu.Unlock()
		results[name] = s
	}
	began := time.Now()
	slots := make(chan struct{}, maxConcurrentPlacements)
	var wg sync.WaitGroup
	wg.Go(func() { t.Run("files", func(t *testing.T) { travelOn(t, "files", [][]string{whole}) }) })
	for _, p := range all {
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			name := "server of " + cmp.Or(p.some, "all") + ": " + placementName(p.groups)
			if p.pooler != "" {
				name += " behind PgBouncer in " + p.pooler + " mode"
			}
			t.Run(name, func(t *testing.T) {
				database := newDatabase(t)
				if p.pooler != "" {
					database = postgrestest.Pooler(t, database, p.pooler)
				}
				args := []string{"--database", database}
				if p.some != "" {
					args = append(args, "--database-modules", p.some)
				}
				travelOn(t, name, slices.Clone(p.groups), args...)
			})
		})
	}
	wg.Wait()
	t.Logf("%d placements in %s", len(all), time.Since(began).Round(time.Millisecond))
	requireSameResults(t, results)
}

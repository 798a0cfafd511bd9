package eventlog_test

import (
	"context"
	"log/slog"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
)

// TestSearchForAKey finds keys of tenants and very long keys. On SQLite, half of the events are in the table of keys.
func TestSearchForAKey(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		ctx, long := t.Context(), strings.Repeat("ü", 1000)
		ofTenant := func(id string) string { return tenancy.Name("team").In("team=" + id).Key("1") }
		for round := range 2 {
			for _, key := range []string{"1", "10", ofTenant("7"), ofTenant("8"), long + "a", long + "b"} {
				e := order(created, round)
				e.Key = key
				m.publish(t, ctx, e)
			}
			if round == 0 && !m.db.Shared() {
				require.NoError(t, eventlog.UpdateKeyTable(ctx, m.Log))
			}
		}
		versions := func(f model.Filter) (found []int64) {
			for _, e := range m.list(t, ctx, f) {
				found = append(found, e.Event.Version)
			}
			return found
		}
		require.Equal(t, []int64{1, 1, 1, 0, 0, 0}, versions(model.Filter{Key: "1"}))
		require.Equal(t, []int64{1, 0}, versions(model.Filter{Key: "1", Tenant: "7"}))
		require.Equal(t, []int64{1, 0}, versions(model.Filter{Key: long + "a"}))

		_, err := m.Forget(ctx, later, 100)
		require.NoError(t, err)
		if !m.db.Shared() {
			require.Zero(t, m.count(t, ctx, `SELECT count(*) FROM holon_event_keys`), "keys expire with their events")
		}
	})
}

func TestStoredTableOfKeys(t *testing.T) {
	t.Parallel()
	m, ctx := openModule(t, t.TempDir()), t.Context()
	stored, err := os.ReadFile("testdata/event_keys.sql")
	require.NoError(t, err)
	require.NoError(t, m.exec(ctx, string(stored)))
	var versions []int64
	for _, e := range m.list(t, ctx, model.Filter{Key: "k"}) {
		versions = append(versions, e.Event.Version)
	}
	require.Equal(t, []int64{3, 2, 1}, versions)
}

const (
	// selectIndexes describes the valid indexes of the tables that get new ones.
	selectIndexes = `SELECT string_agg(pg_get_indexdef(indexrelid), ';' ORDER BY indexrelid::regclass::text) FROM pg_index
		WHERE indrelid IN ('"order".events'::regclass, '"order".timers'::regclass) AND indisvalid`
	// removeNewIndexes leaves the indexes that a large log of release 0.5 has after the migrations.
	removeNewIndexes = `DROP INDEX "order".holon_events_by_key, "order".holon_timers_in_order; CREATE INDEX timers_by_due ON "order".timers (due)`
	isBuilding       = `EXISTS (SELECT FROM pg_stat_progress_create_index WHERE datname = current_database() AND phase LIKE 'waiting for old%')`
)

func (a application) indexes(t *testing.T) (definitions string) {
	t.Helper()
	require.NoError(t, a.QueryRowContext(t.Context(), selectIndexes).Scan(&definitions))
	return definitions
}

// TestIndexesAreBuiltBesideWrites lets a dump hold the build up, and stops the building node meanwhile. Two other nodes then finish it.
func TestIndexesAreBuiltBesideWrites(t *testing.T) {
	a := newApplication(t, "")
	ofNewLog := a.indexes(t)
	connect(t, a.address).exec(removeNewIndexes)
	dump := connect(t, a.address)
	dump.exec(`BEGIN ISOLATION LEVEL REPEATABLE READ`, `SELECT FROM "order".events, "order".timers`)
	m, silent := openReplica(t, a.address), slog.New(slog.DiscardHandler)

	var nodes errgroup.Group
	build := func(ctx context.Context) {
		nodes.Go(func() error {
			m.MaintainIndexes(ctx, silent)
			return ctx.Err()
		})
	}
	ctx, stop := context.WithCancel(t.Context())
	build(ctx)
	a.await(t, isBuilding)
	m.publish(t, t.Context(), order(created, 1), mailer)
	require.Len(t, m.list(t, t.Context(), model.Filter{Key: "order-1"}), 1)
	stop()
	require.ErrorIs(t, nodes.Wait(), context.Canceled)
	a.await(t, `NOT `+isBuilding)

	dump.exec(`COMMIT`)
	nodes = errgroup.Group{}
	build(t.Context())
	build(t.Context())
	require.NoError(t, nodes.Wait())
	require.Equal(t, ofNewLog, a.indexes(t))
}

// TestIndexesWithoutTheRightToBuild follows the advice in the log of a node whose role does not own the schema.
func TestIndexesWithoutTheRightToBuild(t *testing.T) {
	a := newApplication(t, "")
	owner := connect(t, a.address)
	address, err := url.Parse(a.address)
	require.NoError(t, err)
	role := "node_" + strings.TrimPrefix(address.Path, "/")
	owner.exec(removeNewIndexes, `CREATE ROLE `+role+` LOGIN`, `GRANT USAGE ON SCHEMA "order" TO `+role,
		`GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA "order" TO `+role, `GRANT USAGE, SELECT ON "order".delivery_ids TO `+role)
	address.User = url.User(role)
	database, err := postgres.Parse(address.String())
	require.NoError(t, err)
	p := a.params
	p.Server = &moduledb.Server{Database: database}
	m := moduleWith(t, p)
	require.NoError(t, m.db.Open(t.Context()))
	defer func() { require.NoError(t, m.db.Close(t.Context())) }()
	m.raiseFloors(t, "a") // the role has no right on the sequence of staged events either

	log, text := storagetest.BufferLogger()
	var node errgroup.Group
	node.Go(func() error {
		m.MaintainIndexes(t.Context(), log)
		return t.Context().Err()
	})
	require.Eventually(t, func() bool { return strings.Contains(text.String(), "let one node run with the role") }, time.Minute, 10*time.Millisecond)
	openReplica(t, a.address).MaintainIndexes(t.Context(), log)
	require.NoError(t, node.Wait())
}

// TestSizeOfAnEvent checks that an event of 1 KB gets no page of its own in a new SQLite file.
func TestSizeOfAnEvent(t *testing.T) {
	t.Parallel()
	const count = 400
	m, ctx := openModule(t, t.TempDir()), t.Context()
	const fileSize = `SELECT page_count * page_size FROM pragma_page_count, pragma_page_size`
	before := m.count(t, ctx, fileSize)
	require.NoError(t, m.write(ctx, func(ctx context.Context) (err error) {
		for i := 0; err == nil && i < count; i++ {
			e := order(created, i)
			e.Data = make([]byte, 1030)
			err = m.Append(ctx, e, nil, ignoreDeliveries)
		}
		return err
	}))
	require.NoError(t, eventlog.UpdateKeyTable(ctx, m.Log))
	require.Less(t, (m.count(t, ctx, fileSize)-before)/count, 1600)
}

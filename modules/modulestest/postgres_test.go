package modulestest_test

import (
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/testkit/testenv"
)

var (
	wasSaid        = contract.Topic[string]{Name: "echo.said", Schema: 1, Key: func(s string) string { return s }, Version: func(string) int64 { return 1 }}
	echoSubscriber = contract.Subscriber{Name: "echo.hears", Topics: []contract.AnyTopic{wasSaid}}
)

// echo is a module that publishes words, and stores them in a subscriber. It keeps the database and the outbox of the module's latest
// run.
type echo struct {
	db     atomic.Pointer[sql.DB]
	outbox atomic.Pointer[events.Outbox]
}

func (e *echo) modules() []modules.Module {
	migrations := fstest.MapFS{"00001_words.sql": {Data: []byte("-- +goose Up\nCREATE TABLE words (word text PRIMARY KEY);")}}
	return []modules.Module{modules.New(contract.Contract{Module: "echo", Topics: []contract.AnyTopic{wasSaid}},
		modules.Database(migrations),
		fx.Invoke(func(db *sql.DB, outbox *events.Outbox) {
			e.db.Store(db)
			e.outbox.Store(outbox)
		}),
		modules.Subscribe(echoSubscriber, modules.On(wasSaid, func(ctx context.Context, word string, db *sql.DB) error {
			_, err := db.ExecContext(ctx, `INSERT INTO words VALUES ($1)`, word)
			return err
		})))}
}

func (e *echo) publish(ctx context.Context, word string, result error) error {
	return storage.Transact(ctx, e.db.Load(), func(ctx context.Context) error {
		return errors.Join(e.outbox.Load().Publish(ctx, wasSaid.Fact(word)), result)
	})
}

func (e *echo) queryInt(t *testing.T, query string) (n int) {
	t.Helper()
	require.NoError(t, e.db.Load().QueryRowContext(t.Context(), query).Scan(&n))
	return n
}

const countWords = `SELECT count(*) FROM words`

func TestOnPostgres(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	for _, mode := range []modulestest.Mode{modulestest.InProcess.OnPostgres(), modulestest.Wire.OnPostgres()} {
		t.Run(mode.Name, func(t *testing.T) {
			t.Parallel()
			var e echo
			n := modulestest.Start(t, mode, e.modules())
			require.NoFileExists(t, filepath.Join(n.Dir, "echo.db"))
			require.Equal(t, 1, e.queryInt(t, `SELECT count(*) WHERE 'Émile' ILIKE 'émile'`), "as in a database of holon db init")
			for i, word := range []string{"a", "b"} {
				require.NoError(t, e.publish(t.Context(), word, nil))
				require.ErrorIs(t, e.publish(t.Context(), "never", fs.ErrInvalid), fs.ErrInvalid)
				n.AwaitEvents(t)
				require.Equal(t, i+1, e.queryInt(t, countWords))
				n.Restart(t, "echo")
			}
			n.Stop()
			next := modulestest.Start(t, mode, e.modules(), modulestest.Dir(n.Dir))
			require.Equal(t, n.Database, next.Database)
			require.Equal(t, 2, e.queryInt(t, countWords))
		})
	}
}

// TestEventDuringATrialRunKeepsItsID delivers an event during the first run of a transaction's function. A relay does not read an ID that
// it has passed, so the next event would be lost if it got the same ID.
func TestEventDuringATrialRunKeepsItsID(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	var e echo
	n := modulestest.Start(t, modulestest.InProcess.OnPostgres(), e.modules())
	publishMeanwhile := sync.OnceFunc(func() {
		require.NoError(t, e.publish(t.Context(), "meanwhile", nil))
		n.AwaitEvents(t)
	})
	require.NoError(t, storage.Transact(t.Context(), e.db.Load(), func(ctx context.Context) error {
		publishMeanwhile()
		return e.outbox.Load().Publish(ctx, wasSaid.Fact("afterwards"))
	}))
	n.AwaitEvents(t)
	require.Equal(t, 2, e.queryInt(t, countWords))
	require.Equal(t, 2, e.queryInt(t, `SELECT last_value FROM delivery_ids`), "two deliveries have had the same ID")
}

// TestChild runs only as a child process of TestServerFromTheEnvironment.
func TestChild(t *testing.T) {
	if os.Getenv("HOLON_TEST_CHILD") == "" {
		t.Skip("another test runs it")
	}
	modulestest.Each(t, new(echo).modules(), func(t *testing.T, n *modulestest.Node) {
		t.Logf("database: %q", n.Database)
	}, modulestest.Together(), modulestest.AlsoOnPostgres())
}

func TestServerFromTheEnvironment(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	child := func(only string, env ...string) string {
		run := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run", "^TestChild$/^"+only+"$")
		run.Env = slices.Concat([]string{"HOLON_TEST_CHILD=1"}, env)
		out, _ := run.CombinedOutput() // the callers check the output
		return string(out)
	}
	address := postgrestest.Database(t)
	out := child("strict", "HOLON_TEST_DATABASE="+address, "HOLON_TEST_ENGINE=postgres")
	require.Contains(t, out, "--- PASS: TestChild/strict ")
	_, name, found := strings.Cut(out, address+"?dbname=")
	require.True(t, found, out)
	name, _, _ = strings.Cut(name, `"`)
	db, err := sql.Open("pgx", address)
	require.NoError(t, err)
	defer db.Close()
	require.ErrorIs(t, db.QueryRowContext(t.Context(), `SELECT datname FROM pg_database WHERE datname = $1`, name).Scan(&name), sql.ErrNoRows)

	wrong := "HOLON_TEST_DATABASE=" + strings.Replace(address, "holon@", "nobody@", 1)
	require.Contains(t, child("strict", wrong), `database: ""`, "other modes need no server")
	require.Contains(t, child("strict-postgres", wrong), "a role with CREATEDB")
	require.Contains(t, child("strict", "HOLON_TEST_ENGINE=pg"), "use postgres or sqlite")
}

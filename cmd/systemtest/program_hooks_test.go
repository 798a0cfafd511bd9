package systemtest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/web"
)

// programWithHooks returns a program with two modules that each provide an *http.Client. gift-card records its hooks and its runner in
// its database. Files in the data dir change the behaviour: "broken" fails the start of gift-card, "slow" delays its stop by 3 s, and
// "stuck" blocks the stop of the other module.
func programWithHooks() program.Program {
	type rows = *moduledb.Queries[sqlconn.DBTX]
	note := func(ctx context.Context, q rows, text string) error {
		return q.Write(ctx, func(ctx context.Context, on sqlconn.DBTX) error {
			_, err := on.ExecContext(ctx, "INSERT INTO notes VALUES (?)", text)
			return err
		})
	}
	has := func(n modules.Node, file string) bool {
		_, err := os.Stat(filepath.Join(n.DataDir, file))
		return err == nil
	}
	cards := modules.New(contract.Contract{Module: "gift-card", Major: 1}, modules.Handler(modules.HTTP{Prefix: "/cards/", Access: web.Public,
		Handler: func(q rows, _ *http.Client) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				var all string
				if err := q.Read(r.Context(), func(ctx context.Context, on sqlconn.DBTX) error {
					return on.QueryRowContext(ctx, "SELECT group_concat(text, ' ') FROM notes").Scan(&all)
				}); err != nil {
					all = err.Error()
				}
				_, _ = io.WriteString(w, all)
			})
		}}))
	cards = cards.With(fx.Supply(new(http.Client)),
		modules.Database(fstest.MapFS{"00001_notes.sql": {Data: []byte("-- +goose Up\nCREATE TABLE notes (text text);\n")}}),
		fx.Provide(func(db *moduledb.DB, l fx.Lifecycle, n modules.Node) rows {
			q := moduledb.Bind(db, func(_ context.Context, on sqlconn.DBTX) (sqlconn.DBTX, error) { return on, nil })
			l.Append(fx.StartStopHook(func(ctx context.Context) error {
				if has(n, "broken") {
					return errors.New("the file broken is there")
				}
				return note(ctx, q, "start")
			}, func(ctx context.Context) error { return note(ctx, q, "stop") }))
			return q
		}),
		modules.Run(func(q rows, n modules.Node) modules.Runner {
			return onStop(func() {
				if has(n, "slow") {
					<-time.After(3 * time.Second)
					_ = note(context.Background(), q, "slow") // the notes show whether it worked
				}
			})
		}))
	other := modules.New(contract.Contract{Module: "other", Major: 1}, modules.Handler(modules.HTTP{Prefix: "/other/", Access: web.Public,
		Handler: func(s fx.Shutdowner, _ *http.Client) http.Handler {
			return http.HandlerFunc(func(http.ResponseWriter, *http.Request) { _ = s.Shutdown(fx.ExitCode(7)) })
		}}))
	other = other.With(modules.StopTimeout(100*time.Millisecond), fx.Supply(new(http.Client)), modules.Run(func(n modules.Node) modules.Runner {
		return onStop(func() {
			if has(n, "stuck") {
				select {}
			}
		})
	}))
	return program.Program{Name: "shop", Version: "1", Modules: kernel.OpenAll(gatewayfx.Module(), cards, other)}
}

// onStop is a runner that calls the function when it stops.
type onStop func()

func (onStop) Start(context.Context) error { return nil }
func (f onStop) Stop()                     { f() }

// TestModuleLifecycleHooks checks that a module's hooks run on every start, restart and stop, and that a failed start or a stuck stop
// is reported.
func TestModuleLifecycleHooks(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	path, err := exec.LookPath("shop-with-hooks")
	require.NoError(t, err)
	dir := t.TempDir()
	touch := func(file string) { require.NoError(t, os.WriteFile(filepath.Join(dir, file), nil, 0o600)) }
	remove := func(file string) { require.NoError(t, os.Remove(filepath.Join(dir, file))) }
	restart := func(code int, args ...string) string {
		c := exec.CommandContext(t.Context(), path, append(append([]string{"restart"}, args...), "--config", "none", "--data-dir", dir)...)
		c.Env = nodetest.CleanEnv()
		out, _ := c.CombinedOutput() // the exit code is checked
		require.Equal(t, code, c.ProcessState.ExitCode(), "%s", out)
		return string(out)
	}
	node := startBinary(t, path, dir)
	notes := func() string { return string((&apiClient{t: t, url: node.URL}).expect(200, "GET", "/cards/", "").body) }
	probe := &apiClient{t: t, url: "http://" + node.Admin}
	require.Equal(t, "start", notes())

	require.Contains(t, restart(exit.OK, "gift-card"), "module gift-card restarted on node n1 in ")
	require.Equal(t, "start stop start", notes())
	require.Contains(t, restart(exit.Failed, "gateway"), "module gateway restarts only with its node")
	require.Contains(t, restart(exit.Failed, "gift", "n1"), `this node does not run a module "gift": it runs gateway, gift-card, other`)

	touch("broken")
	require.Contains(t, restart(exit.Failed, "gift-card"), "the file broken is there\n  → mend the cause, then: shop restart gift-card n1")
	require.Contains(t, string(probe.expect(503, "GET", "/readyz", "").body), "the module is stopped")
	require.NotContains(t, string(probe.expect(200, "GET", "/status", "").body), `"free_bytes": 0,`, "the stopped module has not looked at the disk")
	remove("broken")
	restart(exit.OK, "gift-card")
	probe.expect(200, "GET", "/readyz", "")

	touch("slow")
	touch("stuck")
	node.Signal(syscall.SIGTERM)
	require.Equal(t, exit.Failed, node.Wait())
	node.AwaitOutput("module other did not stop within 100ms: its Runner has not returned")
	remove("slow")
	remove("stuck")

	node = startBinary(t, path, dir)
	require.Equal(t, "start stop start stop start slow stop start", notes())
	(&apiClient{t: t, url: node.URL}).expect(200, "POST", "/other/", "")
	require.Equal(t, 7, node.Wait())
	node.AwaitOutput("module other stopped the node with exit code 7")
}

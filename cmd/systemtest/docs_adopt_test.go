package systemtest

import (
	"context"
	"database/sql"
	"embed"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd"
	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/program"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/kernel"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/web"
)

// This file is the application of docs/adopt.md, before and after each step. The page quotes it.

// calendar is an ordinary application. Two of its tables have the names of holon's own. publishes is false before the third step.
type calendar struct {
	db        *sql.DB
	publishes bool
}

const calendarTables = `CREATE TABLE events (id serial PRIMARY KEY, title text NOT NULL);
	CREATE TABLE deliveries (id serial PRIMARY KEY); INSERT INTO deliveries VALUES (1), (2), (3);
	CREATE TABLE guests (email text PRIMARY KEY); INSERT INTO guests VALUES ('ada@example.com')`

type party struct{ Title string }

var wasPlanned = contract.Topic[party]{Name: "app.planned", Schema: 1, Staged: true, Key: func(p party) string { return p.Title }}

func (c calendar) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /parties/{title}", func(w http.ResponseWriter, r *http.Request) {
		if err := c.plan(r.Context(), party{r.PathValue("title")}); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
	return withLanguage(reportPattern(mux))
}

func reportPattern(mux *http.ServeMux) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, pattern := mux.Handler(r)
		w.Header().Set("X-Holon-Route", pattern)
		mux.ServeHTTP(w, r)
	})
}

type languageKey struct{}

// withLanguage passes on a copy of the request, as most middleware does.
func withLanguage(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx := context.WithValue(r.Context(), languageKey{}, r.Header.Get("Accept-Language"))
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

func (c calendar) plan(ctx context.Context, p party) error {
	if !c.publishes {
		_, err := c.db.ExecContext(ctx, `INSERT INTO events (title) VALUES ($1)`, p.Title)
		return err
	}
	tx, err := c.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err := tx.ExecContext(ctx, `INSERT INTO events (title) VALUES ($1)`, p.Title); err != nil {
		return err
	}
	if err := events.PublishIn(ctx, tx, wasPlanned.Fact(p)); err != nil {
		return err
	}
	return tx.Commit()
}

// mailbox receives the invitations in place of a mail server.
type mailbox chan string

func (m mailbox) inviteGuests(ctx context.Context, p party, db *sql.DB) error {
	var guests string
	err := db.QueryRowContext(ctx, `SELECT string_agg(email, ',') FROM guests`).Scan(&guests)
	if err == nil {
		m <- p.Title + " for " + guests
	}
	return err
}

func wrapped(handler any, topics ...contract.AnyTopic) modules.Module {
	return modules.New(contract.Contract{Module: "app", Major: 1, Topics: topics},
		modules.Handler(modules.HTTP{Prefix: "/", Access: web.Public, AsSent: true, Handler: handler}))
}

//go:embed testdata/invite/*.sql
var inviteFiles embed.FS

// TestAdoptPage takes an application through the four steps of docs/adopt.md, on one database and one data dir.
func TestAdoptPage(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	databaseURL, dir, mail := postgrestest.Database(t), t.TempDir(), make(mailbox, 1)
	runSQL(t, databaseURL, calendarTables)
	pool := openDatabase(t, databaseURL)
	settings := embeddedSettings(t, dir)
	planParty := func(title string, all ...modules.Module) *cmd.Node {
		t.Helper()
		node := startEmbedded(t, settings, all...)
		response := httptest.NewRecorder()
		node.ServeHTTP(response, httptest.NewRequest(http.MethodPost, "/parties/"+title, nil))
		require.Equal(t, http.StatusOK, response.Code, "%s", response.Body)
		require.Equal(t, title, queryValue[string](t, pool, `SELECT title FROM public.events ORDER BY id DESC LIMIT 1`))
		return node
	}

	app := wrapped(func() http.Handler { return calendar{db: pool}.routes() })
	node := planParty("first", app)
	require.Contains(t, runCLI(t, 0, dir, "meter"), "POST /parties/{title}")
	require.NoError(t, node.Stop())

	app = app.With(modules.Adopt("public"), modules.Isolation(sql.LevelReadCommitted))
	_, err := cmd.Program{Modules: []modules.Module{app}}.Start(t.Context(), cmd.StartOptions{Settings: settings, Log: slog.New(slog.DiscardHandler)})
	require.ErrorContains(t, err, "adopts the PostgreSQL schema public, but has no server")
	settings["database"] = databaseURL
	node = planParty("second", app)
	require.Regexp(t, `pg_dump .* -d \S+ -Fc`, runCLI(t, 1, dir, "backup", "--to", filepath.Join(t.TempDir(), "backup")), "no -n: the whole database")
	require.NoError(t, node.Stop())
	require.Contains(t, runProgramCLI(t, program.Program{Name: "calendar", Modules: kernel.OpenAll(app)}, 1, dir, "db", "copy", "--from", databaseURL, "--to", t.TempDir()),
		"module app has adopted the tables of the PostgreSQL schema public, which db copy does not cover")

	handler := calendar{db: pool, publishes: true}.routes
	app = wrapped(handler, wasPlanned).With(modules.Adopt("public"), modules.Isolation(sql.LevelReadCommitted))
	publisher := app
	app = app.With(modules.Job(wasPlanned, mail.inviteGuests))
	node = planParty("third", app)
	require.Equal(t, "third for ada@example.com", <-mail)
	require.Eventually(t, func() bool { return queryValue[int](t, pool, `SELECT count(*) FROM app.deliveries`) == 0 }, time.Minute, 10*time.Millisecond)
	require.Equal(t, 3, queryValue[int](t, pool, `SELECT count(*) FROM public.deliveries`))
	require.NoError(t, node.Stop())
	require.NoError(t, calendar{db: pool, publishes: true}.plan(t.Context(), party{"fourth"}), "a command without a node")
	runSQL(t, databaseURL, `WITH handled AS (DELETE FROM app.events RETURNING *) -- as after a restore to the time when it was staged
		INSERT INTO app.holon_staged SELECT 0, timer, topic, key, version, schema, time, trace, cause, data FROM handled`)

	migrations, err := fs.Sub(inviteFiles, "testdata/invite")
	require.NoError(t, err)
	invite := modules.New(contract.Contract{Module: "invite", Major: 1}, modules.Database(migrations),
		modules.Job(wasPlanned, mail.inviteGuests), modules.TakeHandler("app.jobs", wasPlanned))
	settings["modules"] = "app,gateway"
	node = planParty("fourth", publisher, invite)
	other := embeddedSettings(t, dir)
	other["name"], other["modules"], other["join"], other["database"] = "second", "invite", settings["gossip.addr"], databaseURL
	startEmbedded(t, other, publisher, invite)
	require.Equal(t, "fourth for ada@example.com", <-mail)
	require.Equal(t, "fourth for ada@example.com", <-mail, "one of the two was staged while the job belonged to app")
	require.Eventually(t, func() bool { return queryValue[int](t, pool, `SELECT count(*) FROM app.deliveries`) == 0 }, time.Minute, 10*time.Millisecond)
	require.Empty(t, mail, "the third party has had its mail")
	require.Equal(t, 5, queryValue[int](t, pool, `SELECT count(*) FROM public.events`))
	require.Equal(t, "invite", queryValue[string](t, pool, `SELECT schemaname FROM pg_tables WHERE tablename = 'guests'`))

	runCLI(t, 0, dir, "drain", "first", "--exit")
	require.NoError(t, node.Wait())
}

// serveCalendar is the part of the application's main function that runs its HTTP server.
func serveCalendar(ctx context.Context, server *http.Server, app modules.Module, logger *slog.Logger, settings map[string]string) error {
	program := cmd.Program{Name: "calendar", Modules: []modules.Module{gatewayfx.Module(), app}}
	node, err := program.Start(ctx, cmd.StartOptions{Log: logger, Settings: settings})
	if err != nil {
		return err
	}
	server.Handler = node
	go func() { _ = node.Wait(); _ = server.Close() }() // the application ends with its node
	return errors.Join(server.ListenAndServe(), node.Stop())
}

// TestEmbeddedNodeInOwnServer serves a node through an http.Server, and calls a module through a typed client.
func TestEmbeddedNodeInOwnServer(t *testing.T) {
	t.Parallel()
	settings := embeddedSettings(t, t.TempDir())
	settings["gateway.docs"] = "false"
	server, served := &http.Server{Addr: nodetest.ReserveAddr(t), ReadHeaderTimeout: time.Minute}, make(chan error)
	app := wrapped(func() http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "own ", r.URL.Path) })
	})
	go func() { served <- serveCalendar(t.Context(), server, app, slog.New(slog.DiscardHandler), settings) }()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+server.Addr+"/docs", nil)
	require.NoError(t, err)
	var response *http.Response
	require.Eventually(t, func() bool {
		response, _ = http.DefaultClient.Do(request)
		return response != nil
	}, time.Minute, 10*time.Millisecond)
	body, err := io.ReadAll(response.Body)
	require.NoError(t, errors.Join(err, response.Body.Close(), server.Shutdown(t.Context())))
	require.Equal(t, "own /docs", string(body))
	require.ErrorIs(t, <-served, http.ErrServerClosed)

	node := startEmbedded(t, settings, userfx.Module())
	users, err := cmd.ClientOf[user.Service](node)
	require.NoError(t, err)
	ada, err := users.Register(t.Context(), user.RegisterRequest{Name: "Ada", Email: "ada@example.com", Password: "correct horse"})
	require.NoError(t, err)
	require.Equal(t, "Ada", ada.Name)
	_, err = cmd.ClientOf[io.Reader](node)
	require.ErrorContains(t, err, "no module has a client that is a io.Reader")

	require.NoError(t, node.Stop())
	stopped := httptest.NewRecorder()
	node.ServeHTTP(stopped, httptest.NewRequest(http.MethodGet, "/health", nil))
	require.Equal(t, http.StatusServiceUnavailable, stopped.Code)

	_, err = cmd.Program{Name: "calendar"}.Start(t.Context(), cmd.StartOptions{Settings: map[string]string{"databse": "x"}})
	require.ErrorContains(t, err, `calendar: config error  the program's code  unknown setting "databse"`)
}

// embeddedSettings returns the settings of a node named first, on free ports.
func embeddedSettings(t *testing.T, dir string) map[string]string {
	t.Helper()
	return map[string]string{"name": "first", "data.dir": dir, "data.min_free": "0", "admin.addr": "127.0.0.1:0", "node.addr": "127.0.0.1:0", "gossip.addr": nodetest.ReserveAddr(t)}
}

// startEmbedded starts a node in the test's process, with a gateway and the given modules.
func startEmbedded(t *testing.T, settings map[string]string, all ...modules.Module) *cmd.Node {
	t.Helper()
	node, err := cmd.Program{Name: "calendar", Modules: append(all, gatewayfx.Module())}.
		Start(t.Context(), cmd.StartOptions{Settings: settings, Log: slog.New(slog.NewTextHandler(t.Output(), nil))})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, node.Stop()) })
	return node
}

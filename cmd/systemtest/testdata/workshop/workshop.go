// Package workshop is a program that one release leaves with unfinished work, for a later release to finish. To record a release's
// data, the tests compile it with that release too. The recorded data depends on its declarations and steps: only add to them.
package workshop

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"os"
	"testing/fstest"

	_ "github.com/jackc/pgx/v5/stdlib" // for stageEvents

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/web"
)

// These environment variables change the program if they are not empty.
const (
	// StallVariable makes some jobs and steps hang or fail, so that they stay unfinished.
	StallVariable = "WORKSHOP_STALL"
	// NoTimerHandlerVariable removes the handler of the timers.
	NoTimerHandlerVariable = "WORKSHOP_NO_TIMER_HANDLER"
	// TenantsVariable declares the context value "tenant" with modules.Tenant.
	TenantsVariable = "WORKSHOP_TENANTS"
)

var (
	tenant = contract.ContextValue[string]{Name: "tenant"}
	locale = contract.ContextValue[string]{Name: "locale", MayDiffer: true}
)

// Locale needs escaping wherever it is stored.
const Locale = "größer & more"

// Task is the payload of all events, and the input of the flow.
type Task struct {
	Name string `json:"name"`
	Text string `json:"text"`
}

func taskName(t Task) string { return t.Name }

var (
	wasQueued   = contract.Topic[Task]{Name: "task.queued", Schema: 1, Key: taskName}
	wasApproved = contract.Topic[Task]{Name: "task.approved", Schema: 1, Key: taskName}
	isDue       = contract.Topic[Task]{Name: "task.due", Schema: 1, Key: taskName}
	// wasImported has its own module, because a module with a staged topic stages all its events.
	wasImported = contract.Topic[Task]{Name: "legacy.imported", Schema: 1, Key: taskName, Staged: true}
)

// Request asks for work. Kind is "run", "signal", "job" or "timer". The task's name selects what the work does.
type Request struct {
	Kind string        `json:"kind"`
	Name string        `json:"name"`
	Once contract.Once `json:"once"`
}

// Progress describes a task.
type Progress struct {
	// Effects are in the order of their commits. Each has the form "TEXT for TENANT in LOCALE".
	Effects []string `json:"effects"`
	// Run is empty if the task has no run.
	Run steps.Status `json:"run"`
}

var (
	begin = contract.Method[Request, string]{Name: "task.begin", Callers: []contract.Caller{contract.Gateway}}
	get   = contract.Method[string, Progress]{Name: "task.get", Idempotent: true, Callers: []contract.Caller{contract.Gateway}}
)

// Service is the contract of module task.
type Service interface {
	Begin(context.Context, Request) (string, error)
	Get(context.Context, string) (Progress, error)
}

type client struct {
	begin func(context.Context, Request) (string, error)
	get   func(context.Context, string) (Progress, error)
}

func newClient(l rpc.Link) Service { return client{rpc.Bind(l, begin), rpc.Bind(l, get)} }

func (c client) Begin(ctx context.Context, r Request) (string, error) { return c.begin(ctx, r) }

func (c client) Get(ctx context.Context, name string) (Progress, error) { return c.get(ctx, name) }

func methods(s *service) []rpc.Handler {
	return []rpc.Handler{rpc.Handle(begin, s.Begin), rpc.Handle(get, s.Get)}
}

func hasTenants() bool { return os.Getenv(TenantsVariable) != "" }

func migrations() fstest.MapFS {
	files := fstest.MapFS{
		"00001_effects.sql": {Data: []byte(`-- +goose Up
CREATE TABLE effects (task text NOT NULL, number bigint NOT NULL, effect text NOT NULL);`)},
		"00002_tenant.sql": {Data: []byte(`-- +goose Up
ALTER TABLE effects ADD COLUMN tenant text NOT NULL DEFAULT '';`)},
	}
	if hasTenants() {
		files["00003_policy.sql"] = &fstest.MapFile{Data: []byte(`-- +holon portable
-- +goose Up
ALTER TABLE effects ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON effects USING (tenant = current_setting('app.tenant'));`)}
	}
	return files
}

// Main runs the program. Besides holon's commands, it has "stage DATABASE TENANT".
func Main(version string) int {
	if len(os.Args) == 4 && os.Args[1] == "stage" {
		if err := stageEvents(context.Background(), os.Args[2], os.Args[3]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		return 0
	}
	task := modules.New(
		contract.Contract{Module: "task", Major: 1, Methods: []contract.Described{begin, get}, Topics: []contract.AnyTopic{wasQueued, wasApproved, isDue}},
		newService, modules.Serve(newClient, methods), modules.Database(migrations()),
		modules.Routes(addRoutes), modules.RouteMiddleware(routeMiddleware),
		modules.Flow(fulfil, (*service).fulfil, modules.Signal(wasApproved, taskName)),
		modules.Job(wasQueued, (*service).runJob), modules.On(wasImported, (*service).record))
	if os.Getenv(NoTimerHandlerVariable) == "" {
		task = task.With(modules.On(isDue, (*service).record))
	}
	if hasTenants() {
		task = task.With(modules.Tenant(tenant))
	}
	gateway := gatewayfx.With(gatewayfx.Options{Identify: identify})
	legacy := modules.New(contract.Contract{Module: "legacy", Major: 1, Topics: []contract.AnyTopic{wasImported}}, modules.Database(nil))
	return cmd.Program{Name: "holon", Version: version, Modules: []modules.Module{gateway, bankModule(), legacy, task}}.Main()
}

// identify signs in the user that the header X-User names.
func identify(r *http.Request) (contract.Principal, error) {
	return contract.Principal{Subject: r.Header.Get("X-User")}, nil
}

func addRoutes(a *web.API, s Service) {
	type beginParams struct {
		Name string `path:"name"`
		Kind string `query:"kind"`
	}
	type getParams struct {
		Name string `path:"name"`
	}
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/tasks/{name}", ID: "begin-task", Access: web.Public, Keyed: true},
		func(ctx context.Context, p *beginParams) (*web.JSON[string], error) {
			return web.Reply(s.Begin(ctx, Request{Kind: p.Kind, Name: p.Name, Once: web.OnceOf(ctx)}))
		})
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/tasks/{name}", ID: "get-task", Access: web.Public},
		func(ctx context.Context, p *getParams) (*web.JSON[Progress], error) {
			return web.Reply(s.Get(ctx, p.Name))
		})
}

func routeMiddleware() []func(http.Handler) http.Handler {
	return []func(http.Handler) http.Handler{setValues}
}

// setValues gives context values to a request with the header X-Tenant.
func setValues(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if name := r.Header.Get("X-Tenant"); name != "" {
			ctx, err := withValues(r.Context(), name)
			if err != nil {
				web.WriteProblem(w, r, err)
				return
			}
			r = r.WithContext(ctx)
		}
		next.ServeHTTP(w, r)
	})
}

func withValues(ctx context.Context, tenantName string) (context.Context, error) {
	ctx, err := tenant.With(ctx, tenantName)
	if err != nil {
		return nil, err
	}
	return locale.With(ctx, Locale)
}

// stageEvents publishes two events for the task "staged", as an application does that has its own pool and no node.
func stageEvents(ctx context.Context, database, tenantName string) error {
	ctx, err := withValues(ctx, tenantName)
	if err != nil {
		return err
	}
	db, err := sql.Open("pgx", database)
	if err != nil {
		return err
	}
	defer db.Close()
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	for _, text := range []string{"first", "second"} {
		if err := events.PublishIn(ctx, tx, wasImported.Fact(Task{"staged", text})); err != nil {
			return err
		}
	}
	return tx.Commit()
}

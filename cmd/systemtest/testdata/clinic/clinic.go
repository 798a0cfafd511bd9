// Package clinic is a program that stores work for all tenants, as release 0.6 has allowed. It also compiles with that release.
package clinic

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"net/http"
	"testing/fstest"
	"time"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/web"
)

// NoneHeader makes a request belong to no tenant. Without it, the request is for all tenants.
const NoneHeader = "None"

type visit struct {
	Number string `json:"number"`
}

func numberOf(v visit) string { return v.Number }

var (
	tenant      = contract.ContextValue[string]{Name: "tenant"}
	isDue       = contract.Topic[visit]{Name: "clinic.due", Schema: 1, Key: numberOf}
	wasReminded = contract.Topic[visit]{Name: "clinic.reminded", Schema: 1, Key: numberOf}
	followUp    = steps.Flow[visit]{Name: "clinic.follow_up", Key: numberOf}
)

const migration = `-- +holon portable
-- +goose Up
CREATE TABLE visits (tenant text NOT NULL, number text NOT NULL, state text NOT NULL, PRIMARY KEY (tenant, number));
ALTER TABLE visits ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON visits USING (tenant = current_setting('app.tenant'));
`

// Main runs the program. POST /visits/NUMBER adds a visit for each of two tenants, with one timer and one run for both. DELETE cancels the
// timer. GET /visits/NUMBER waits for the run, and GET /visits/ lists the visits.
func Main(version string) int {
	clinic := modules.New(contract.Contract{Module: "clinic", Major: 1, Topics: []contract.AnyTopic{isDue, wasReminded}},
		modules.Tenant(tenant),
		modules.Database(fstest.MapFS{"1_visits.sql": {Data: []byte(migration)}}),
		modules.RouteMiddleware(setScope),
		modules.Handler(modules.HTTP{Prefix: "/visits/", Access: web.Public, Handler: newHandler}),
		modules.On(isDue, remind),
		modules.Flow(followUp, closeAfterReminder, modules.Signal(wasReminded, numberOf)))
	return cmd.Program{Name: "holon", Version: version, Modules: []modules.Module{gatewayfx.Module(), clinic}}.Main()
}

// withNone is a ContextValue of a release after 0.6.
type withNone interface {
	None(context.Context) context.Context
}

func setScope(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx := tenant.All(r.Context())
		if r.Header.Get(NoneHeader) != "" {
			ctx = any(tenant).(withNone).None(ctx)
		}
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

func newHandler(db *sql.DB, outbox *events.Outbox, runs *steps.Store) http.Handler {
	mux := http.NewServeMux()
	handle := func(pattern string, fn func(context.Context, visit) (any, error)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			result, err := fn(r.Context(), visit{r.PathValue("number")})
			if err != nil {
				web.WriteProblem(w, r, err)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(result) // the test would miss the body
		})
	}
	handle("POST /visits/{number}", func(ctx context.Context, v visit) (any, error) {
		return nil, storage.Transact(ctx, db, func(ctx context.Context) error {
			if _, err := db.ExecContext(ctx, `INSERT INTO visits VALUES ('a', $1, 'open'), ('b', $1, 'open')`, v.Number); err != nil {
				return err
			}
			_, err := followUp.Start(ctx, runs, v)
			return errors.Join(err, outbox.PublishAt(ctx, time.Now().Add(time.Hour), isDue.Fact(v)))
		})
	})
	handle("DELETE /visits/{number}", func(ctx context.Context, v visit) (existed any, err error) {
		err = storage.Transact(ctx, db, func(ctx context.Context) (err error) {
			existed, err = outbox.Cancel(ctx, isDue, v.Number)
			return err
		})
		return existed, err
	})
	handle("GET /visits/{number}", func(ctx context.Context, v visit) (any, error) { return nil, followUp.Wait(ctx, runs, v.Number, nil) })
	handle("GET /visits/{$}", func(ctx context.Context, _ visit) (any, error) {
		return storage.Select(ctx, db, func(row *string) []any { return []any{row} },
			`SELECT tenant || number || ' ' || state FROM visits ORDER BY number, tenant`)
	})
	return mux
}

func remind(ctx context.Context, v visit, db *sql.DB, outbox *events.Outbox) error {
	_, err := db.ExecContext(ctx, `UPDATE visits SET state = 'reminded' WHERE number = $1`, v.Number)
	return errors.Join(err, outbox.Publish(ctx, wasReminded.Fact(v)))
}

func closeAfterReminder(r *steps.Run, v visit, db *sql.DB) error {
	if _, err := steps.Await(r, wasReminded, 24*time.Hour); err != nil {
		return err
	}
	return steps.Exec(r, "close", func(ctx context.Context, _ contract.Once, v visit) error {
		_, err := db.ExecContext(ctx, `UPDATE visits SET state = state || ' closed' WHERE number = $1`, v.Number)
		return err
	}, v, steps.Final())
}

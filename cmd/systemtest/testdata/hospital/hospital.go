// Package hospital is a program with tenants, in which each visit leaves its text in every kind of stored data, in two modules. A third
// module is shared by all tenants.
package hospital

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing/fstest"
	"time"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/storage/idempotency"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/wake"
	"holon/transport/web"
)

// Header names the tenant of a request.
const Header = "Org"

// HoldVariable names a folder. A visit's job waits while that folder has a file with the visit's text as its name, and OnErase while it
// has the file HoldOnErase. Each creates a file whose name ends in HeldSuffix when it begins to wait.
const (
	HoldVariable = "HOSPITAL_HOLD"
	HoldOnErase  = "on-erase"
	HeldSuffix   = ".held"
)

type visit struct {
	Text  string `json:"text"`
	Notes string `json:"notes"`
}

func textOf(v visit) string { return v.Text }

var (
	org      = contract.ContextValue[string]{Name: "org"}
	wasMade  = contract.Topic[visit]{Name: "ward.made", Schema: 1, Key: textOf}
	isStuck  = contract.Topic[visit]{Name: "ward.stuck", Schema: 1, Key: textOf}
	isDue    = contract.Topic[visit]{Name: "ward.due", Schema: 1, Key: textOf}
	followUp = steps.Flow[visit]{Name: "ward.follow_up", Key: textOf}
)

const wardTables = `
CREATE TABLE visits (org text NOT NULL DEFAULT current_setting('app.org'), text text NOT NULL, PRIMARY KEY (org, text));
CREATE TABLE notes (org text NOT NULL DEFAULT current_setting('app.org'), visit text NOT NULL, number bigint NOT NULL,
  PRIMARY KEY (org, visit, number), FOREIGN KEY (org, visit) REFERENCES visits (org, text));
CREATE TABLE countries (name text PRIMARY KEY);
INSERT INTO countries VALUES ('SHARED country');
ALTER TABLE visits ENABLE ROW LEVEL SECURITY;
ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON visits USING (org = current_setting('app.org'));
CREATE POLICY own_rows ON notes USING (org = current_setting('app.org'));`

const ledgerTables = `
CREATE TABLE charges (org text NOT NULL DEFAULT current_setting('app.org'), visit text NOT NULL, scan bytea, PRIMARY KEY (org, visit));
ALTER TABLE charges ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON charges USING (org = current_setting('app.org'));`

const priceTables = `
CREATE TABLE prices (name text PRIMARY KEY);
INSERT INTO prices VALUES ('SHARED price');`

func database(tables string) modules.Option {
	return modules.Database(fstest.MapFS{"1_tables.sql": {Data: []byte("-- +holon portable\n-- +goose Up" + tables)}})
}

// Program adds a visit for POST /visits/TEXT?notes=NUMBER. With notes, it also leaves a parked and a pending event, a timer and a run.
func Program() cmd.Program {
	ward := modules.New(contract.Contract{Module: "ward", Major: 1, Topics: []contract.AnyTopic{wasMade, isStuck, isDue}},
		modules.Tenant(org), database(wardTables), modules.SharedTables("countries"),
		modules.RouteMiddleware(setTenant),
		modules.Handler(modules.HTTP{Prefix: "/visits/", Access: web.Public, Handler: newHandler}),
		modules.Flow(followUp, awaitDueDate, modules.Signal(isDue, textOf)))
	ledger := modules.New(contract.Contract{Module: "ledger", Major: 1}, database(ledgerTables),
		modules.On(wasMade, charge),
		modules.Job(wasMade, func(ctx context.Context, v visit) error { return hold(ctx, v.Text) }),
		modules.Subscribe(contract.Subscriber{Name: "ledger.parked"}, modules.On(isStuck, refuse)),
		modules.Subscribe(contract.Subscriber{Name: "ledger.pending"}, modules.Job(isStuck, postpone)),
		modules.OnErase(func(ctx context.Context) error { return hold(ctx, HoldOnErase) }))
	prices := modules.New(contract.Contract{Module: "prices", Major: 1}, modules.SharedByTenants(), database(priceTables))
	return cmd.Program{Name: "holon", Modules: []modules.Module{gatewayfx.Module(), ward, ledger, prices}}
}

func setTenant(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, _ := org.With(r.Context(), r.Header.Get(Header)) // the tests send valid IDs
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

func newHandler(db *sql.DB, outbox *events.Outbox, runs *steps.Store, replies *idempotency.Store) http.Handler {
	add := func(ctx context.Context, v visit) (visit, error) {
		if _, err := db.ExecContext(ctx, `INSERT INTO visits (text) VALUES ($1)`, v.Text); err != nil {
			return v, err
		}
		if err := outbox.Publish(ctx, wasMade.Fact(v)); err != nil || v.Notes == "" {
			return v, err
		}
		_, err := db.ExecContext(ctx, `WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < CAST($2 AS integer))
			INSERT INTO notes (visit, number) SELECT $1, n FROM numbers`, v.Text, v.Notes)
		if err != nil {
			return v, err
		}
		_, err = followUp.Start(ctx, runs, v)
		return v, errors.Join(err, outbox.Publish(ctx, isStuck.Fact(v)), outbox.PublishAt(ctx, time.Now().Add(time.Hour), isDue.Fact(v)))
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /visits/{text}", func(w http.ResponseWriter, r *http.Request) {
		v := visit{r.PathValue("text"), r.URL.Query().Get("notes")}
		change := func(ctx context.Context) (visit, error) { return add(ctx, v) }
		if _, _, err := idempotency.Do(r.Context(), replies, "ward.add", contract.Once{Key: v.Text}, change); err != nil {
			web.WriteProblem(w, r, err)
		}
	})
	return mux
}

func awaitDueDate(r *steps.Run, v visit) error {
	if err := steps.Exec(r, "plan", func(context.Context, contract.Once, visit) error { return nil }, v, steps.Final()); err != nil {
		return err
	}
	_, err := steps.Await(r, isDue, 24*time.Hour)
	return err
}

func charge(ctx context.Context, v visit, db *sql.DB) error {
	_, err := db.ExecContext(ctx, `INSERT INTO charges (visit, scan) VALUES ($1, $2)`, v.Text, []byte(v.Text))
	return err
}

func refuse(_ context.Context, v visit) error {
	return events.Permanent(fmt.Errorf("cannot charge %s", v.Text))
}

func postpone(_ context.Context, v visit) error {
	return events.RetryAfter(fmt.Errorf("cannot charge %s yet", v.Text), time.Hour)
}

// hold waits while the folder of HoldVariable has a file with the given name.
func hold(ctx context.Context, name string) error {
	path := filepath.Join(os.Getenv(HoldVariable), name)
	for {
		if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
			return nil
		}
		if err := errors.Join(os.WriteFile(path+HeldSuffix, nil, 0o600), wake.Sleep(ctx, 10*time.Millisecond)); err != nil {
			return err
		}
	}
}

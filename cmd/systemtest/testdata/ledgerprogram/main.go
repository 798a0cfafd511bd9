// Command ledgerprogram is package flowprogram with a second module, which has tenants, generated ids, events and timers.
//
// POST /entries/KEY stores an entry and publishes its id. With the query ?later, a timer publishes the id in an hour. The subscriber records
// the ids in the table received. While the table holds has a row, it parks the events of the key "parked", and makes all others wait.
package main

import (
	"context"
	"database/sql"
	"errors"
	"net/http"
	"os"
	"testing/fstest"
	"time"

	"holon/cmd/systemtest/testdata/flowprogram"
	"holon/modules"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
	"holon/transport/web"
)

const schema = `-- +goose Up
CREATE TABLE entries (id bigserial PRIMARY KEY, tenant text NOT NULL DEFAULT current_setting('app.tenant'), key text NOT NULL);
ALTER TABLE entries ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON entries USING (tenant = current_setting('app.tenant'));
CREATE TABLE received (place bigserial PRIMARY KEY, entry bigint NOT NULL, key text NOT NULL);
CREATE TABLE holds (id bigint PRIMARY KEY);
`

type entry struct {
	ID  int64  `json:"id"`
	Key string `json:"key"`
}

var (
	tenant   = contract.ContextValue[string]{Name: "tenant"}
	wasAdded = contract.Topic[entry]{Name: "ledger.added", Schema: 1, Key: func(e entry) string { return e.Key }}
)

func main() {
	program := flowprogram.Program("0.1.0-dev")
	program.Modules[1] = program.Modules[1].With(modules.SharedByTenants())
	program.Modules = append(program.Modules, modules.New(contract.Contract{Module: "ledger", Major: 1, Topics: []contract.AnyTopic{wasAdded}},
		modules.Database(fstest.MapFS{"00001_entries.sql": {Data: []byte(schema)}}),
		modules.Tenant(tenant), modules.SharedTables("received", "holds"),
		modules.On(wasAdded, receive),
		modules.Handler(modules.HTTP{Prefix: "/entries/", Access: web.Public, Handler: newHandler})))
	os.Exit(program.Main())
}

func newHandler(db *sql.DB, outbox *events.Outbox) http.Handler {
	add := func(r *http.Request) error {
		ctx, err := tenant.With(r.Context(), "acme")
		if err != nil {
			return err
		}
		return storage.Transact(ctx, db, func(ctx context.Context) error {
			e := entry{Key: r.PathValue("key")}
			if err := db.QueryRowContext(ctx, `INSERT INTO entries (key) VALUES ($1) RETURNING id`, e.Key).Scan(&e.ID); err != nil {
				return err
			}
			if r.URL.Query().Has("later") {
				return outbox.PublishAt(ctx, time.Now().Add(time.Hour), wasAdded.Fact(e))
			}
			return outbox.Publish(ctx, wasAdded.Fact(e))
		})
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /entries/{key}", func(w http.ResponseWriter, r *http.Request) {
		if err := add(r); err != nil {
			web.WriteProblem(w, r, err)
		}
	})
	return mux
}

func receive(ctx context.Context, e entry, db *sql.DB) error {
	var isHeld bool
	switch err := db.QueryRowContext(ctx, `SELECT EXISTS (SELECT FROM holds)`).Scan(&isHeld); {
	case err != nil:
		return err
	case isHeld && e.Key == "parked":
		return events.Permanent(errors.New("the ledger is on hold"))
	case isHeld:
		return status.New(status.Unavailable, "", "the ledger is on hold")
	}
	_, err := db.ExecContext(ctx, `INSERT INTO received (entry, key) VALUES ($1, $2)`, e.ID, e.Key)
	return err
}

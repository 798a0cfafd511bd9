// Package reminder is a module with timers and a schedule, which holon's own modules lack. The tests of releases compile it with
// the latest release too, so it may use only what both have.
package reminder

import (
	"context"
	"database/sql"
	"encoding/json"
	"net/http"
	"testing/fstest"
	"time"

	"holon/modules"
	"holon/modules/storage"
	"holon/modules/storage/schedule"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/web"
)

// Reminder has its text written down at a time.
type Reminder struct {
	Text string    `json:"text"`
	At   time.Time `json:"at"`
}

// Sweep is the name of the schedule, and the text that each run writes down. It comes once in a century, or by hand.
const Sweep = "reminder.sweep"

// IsDue is announced at the time of a reminder.
var IsDue = contract.Topic[Reminder]{Name: "reminder.due", Schema: 1,
	Key: func(r Reminder) string { return r.Text }, Version: func(Reminder) int64 { return 1 }}

var subscriber = contract.Subscriber{Name: "reminder.notes", Topics: []contract.AnyTopic{IsDue}}

var migrations = fstest.MapFS{"00001_notes.sql": {Data: []byte("-- +goose Up\nCREATE TABLE notes (note text NOT NULL);\n")}}

// Module sets a timer for each POST /reminders/. GET lists the texts that were written down, a duplicate twice.
func Module() modules.Module { return WithCron("@every 876000h") }

// WithCron is Module with other times for Sweep.
func WithCron(cron string) modules.Module {
	m := modules.New(contract.Contract{Module: "reminder", Major: 1, Topics: []contract.AnyTopic{IsDue}},
		modules.About("timers and a schedule"), modules.Handler(modules.HTTP{
			Prefix: "/reminders/", Access: web.Public, Handler: newHandler,
		}))
	return m.With(
		modules.Database(migrations),
		modules.Subscribe(subscriber, modules.On(IsDue, notes.due)),
		modules.Schedules(func(n notes) []schedule.Schedule {
			return []schedule.Schedule{{Name: Sweep, Cron: cron, Run: n.sweep}}
		}),
		func(db *sql.DB) notes { return notes{db} })
}

type notes struct{ db *sql.DB }

func (n notes) due(ctx context.Context, r Reminder) error {
	_, err := n.db.ExecContext(ctx, "INSERT INTO notes VALUES ($1)", r.Text)
	return err
}

func (n notes) sweep(ctx context.Context) error { return n.due(ctx, Reminder{Text: Sweep}) }

func newHandler(n notes, outbox *events.Outbox) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /", func(w http.ResponseWriter, r *http.Request) {
		var set Reminder
		err := json.NewDecoder(r.Body).Decode(&set)
		if err == nil {
			err = storage.Transact(r.Context(), n.db, func(ctx context.Context) error { return outbox.PublishAt(ctx, set.At, IsDue.Fact(set)) })
		}
		if err != nil {
			web.WriteProblem(w, r, err)
		}
	})
	mux.HandleFunc("GET /", func(w http.ResponseWriter, r *http.Request) {
		var texts []byte
		err := n.db.QueryRowContext(r.Context(), "SELECT string_agg(note, ' ') FROM notes").Scan(&texts)
		if err != nil {
			web.WriteProblem(w, r, err)
			return
		}
		_, _ = w.Write(texts) // the client is gone
	})
	return mux
}

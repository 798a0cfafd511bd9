// Package note is a module around an http.Handler, with a database and events of its own.
package note

import (
	"context"
	"embed"
	"encoding/json"
	"io/fs"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/google/uuid"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
	"holon/transport/web"
)

// Note is what the module keeps, and what it announces. Noticed is set a moment later, by the event, and Reminded a day later.
type Note struct {
	ID       string `json:"id"`
	Name     string `json:"name"`
	Noticed  bool   `json:"noticed"`
	Reminded bool   `json:"reminded"`
}

// WasAdded is announced with each new one. Any module may subscribe to it.
var WasAdded = contract.Topic[Note]{Name: "note.added", Schema: 1,
	Key: func(p Note) string { return p.ID }, Version: func(Note) int64 { return 1 }}

// IsDue is announced a day after WasAdded.
var IsDue = contract.Topic[Note]{Name: "note.due", Schema: 1,
	Key: func(p Note) string { return p.ID }, Version: func(Note) int64 { return 1 }}

// notices is the module's interest in events: here its own, and just as well those of other modules, such as user.WasCreated.
var notices = contract.Subscriber{Name: "note.notices", Topics: []contract.AnyTopic{WasAdded, IsDue}, Replayable: true}

//go:embed migrations
var migrations embed.FS

// Module is the note module, for the list of a program.
func Module() modules.Module {
	m := modules.FromHTTP(modules.HTTP{
		Name: "note", About: "notes with a name", Version: "1.0.0",
		Prefix: "/notes/", Access: web.Public, Handler: newHandler, // without Access it is for those who have signed in
	})
	m.Contract.Topics = []contract.AnyTopic{WasAdded, IsDue}
	m.Subscribers = []contract.Subscriber{notices}
	m.Offer = fx.Options(m.Offer,
		modules.Storage(func() (fs.FS, error) { return fs.Sub(migrations, "migrations") }),
		modules.Subscriptions(subscriptions),
		fx.Provide(newStore, fx.Private))
	return m
}

// store runs SQL on the module's database.
type store struct{ *storage.Queries[storage.DBTX] }

func newStore(d *storage.DB) store {
	return store{storage.Bind(d, func(_ context.Context, c storage.DBTX) (storage.DBTX, error) { return c, nil })}
}

// follower does what follows an event. One may come late, and an operator may replay old ones: the result must be the same.
type follower struct {
	store  store
	outbox *events.Outbox
}

// added runs in one transaction, so that all of its steps are kept or none. A step that asks another module or a service belongs before
// it: give events.OnPrepared a function for that, which runs again from the top after a crash.
func (f follower) added(ctx context.Context, p Note) error {
	if err := f.note(ctx, "UPDATE notes SET noticed = true WHERE id = $1", p); err != nil {
		return err
	}
	return f.outbox.Later(ctx, time.Now().Add(24*time.Hour), IsDue.Fact(p))
}

func (f follower) due(ctx context.Context, p Note) error {
	return f.note(ctx, "UPDATE notes SET reminded = true WHERE id = $1", p)
}

func (f follower) note(ctx context.Context, update string, p Note) error {
	sql, err := f.store.Within(ctx) // the transaction in which the event is handled
	if err != nil {
		return err
	}
	_, err = sql.ExecContext(ctx, update, p.ID)
	return err
}

func subscriptions(s store, outbox *events.Outbox) []events.Subscription {
	f := follower{s, outbox}
	return []events.Subscription{events.Subscribe(notices, events.On(WasAdded, f.added), events.On(IsDue, f.due))}
}

func newHandler(s store, outbox *events.Outbox, log *slog.Logger) http.Handler {
	answer := func(w http.ResponseWriter, r *http.Request, code int, v any, err error) {
		if err != nil {
			if status.CodeOf(err) == status.Internal { // the others tell the client all there is to know
				log.ErrorContext(r.Context(), "request failed", "err", err)
			}
			web.WriteProblem(w, r, err)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(code)
		_ = json.NewEncoder(w).Encode(v) // a client that is gone
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /notes/{$}", func(w http.ResponseWriter, r *http.Request) {
		var p Note
		if err := json.NewDecoder(r.Body).Decode(&p); err != nil || strings.TrimSpace(p.Name) == "" {
			web.WriteProblem(w, r, status.New(status.Invalid, "", `send {"name": "…"}`))
			return
		}
		p = Note{ID: uuid.Must(uuid.NewV7()).String(), Name: p.Name}
		err := s.Write(r.Context(), func(ctx context.Context, sql storage.DBTX) error {
			if _, err := sql.ExecContext(ctx, "INSERT INTO notes (id, name, noticed, reminded) VALUES ($1, $2, false, false)", p.ID, p.Name); err != nil {
				return err
			}
			return outbox.Announce(ctx, WasAdded.Fact(p)) // with the row, or not at all
		})
		answer(w, r, http.StatusCreated, p, err)
	})
	mux.HandleFunc("GET /notes/{$}", func(w http.ResponseWriter, r *http.Request) {
		list := []Note{}
		err := s.Read(r.Context(), func(ctx context.Context, sql storage.DBTX) error {
			list = list[:0] // on a server the function may run again
			rows, err := sql.QueryContext(ctx, "SELECT id, name, noticed, reminded FROM notes ORDER BY id DESC LIMIT 100")
			if err != nil {
				return err
			}
			defer func() { _ = rows.Close() }() // rows.Err tells
			for rows.Next() {
				var p Note
				if err := rows.Scan(&p.ID, &p.Name, &p.Noticed, &p.Reminded); err != nil {
					return err
				}
				list = append(list, p)
			}
			return rows.Err()
		})
		answer(w, r, http.StatusOK, list, err)
	})
	return mux
}

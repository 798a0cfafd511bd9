// Package plain is a module that serves an http.Handler, and has its own database and events.
package plain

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

// Plain is the record that the module stores, and the payload of its events.
// The handler of WasAdded sets Noticed, and the handler of IsDue sets Reminded.
type Plain struct {
	ID       string `json:"id"`
	Name     string `json:"name"`
	Noticed  bool   `json:"noticed"`
	Reminded bool   `json:"reminded"`
}

// WasAdded is the event that is published for each new plain. Any module may subscribe to it.
var WasAdded = contract.Topic[Plain]{Name: "plain.added", Schema: 1,
	Key: func(p Plain) string { return p.ID }, Version: func(Plain) int64 { return 1 }}

// IsDue is the event that is published one day after WasAdded.
var IsDue = contract.Topic[Plain]{Name: "plain.due", Schema: 1,
	Key: func(p Plain) string { return p.ID }, Version: func(Plain) int64 { return 1 }}

// notices subscribes the module to its own events. It may list the topics of other modules too, such as user.WasCreated.
var notices = contract.Subscriber{Name: "plain.notices", Topics: []contract.AnyTopic{WasAdded, IsDue}, Replayable: true}

//go:embed migrations
var migrations embed.FS

// Module declares the plain module. Add the result to the program's list of modules.
func Module() modules.Module {
	m := modules.FromHTTP(modules.HTTP{
		Name: "plain", About: "plains with a name", Version: "1.0.0",
		Prefix: "/plains/", Access: web.Public, Handler: newHandler, // remove Access to require a signed-in user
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

// newStore declares with MayRepeat that the module's write functions change nothing outside the database.
// On PostgreSQL many of them can then share a round trip and a commit.
func newStore(d *storage.DB) store {
	return store{storage.Bind(d, func(_ context.Context, c storage.DBTX) (storage.DBTX, error) { return c, nil }).MayRepeat()}
}

// follower has the module's event handlers. An event may arrive late, and an operator may replay old events,
// so handling an event again must give the same result.
type follower struct {
	store  store
	outbox *events.Outbox
}

// added handles WasAdded. It sets Noticed and schedules IsDue, both in one transaction.
//
// Do not call another module or an external service here. Put such calls into the prepare function of
// events.OnPrepared, which runs before the transaction and may run again after a crash.
func (f follower) added(ctx context.Context, p Plain) error {
	if err := f.note(ctx, "UPDATE plains SET noticed = true WHERE id = $1", p); err != nil {
		return err
	}
	return f.outbox.PublishAt(ctx, time.Now().Add(24*time.Hour), IsDue.Fact(p))
}

// due handles IsDue by setting Reminded.
func (f follower) due(ctx context.Context, p Plain) error {
	return f.note(ctx, "UPDATE plains SET reminded = true WHERE id = $1", p)
}

// note runs an UPDATE statement with the ID of p as its parameter.
func (f follower) note(ctx context.Context, update string, p Plain) error {
	sql, err := f.store.Within(ctx) // the transaction in which the event is handled
	if err != nil {
		return err
	}
	_, err = sql.ExecContext(ctx, update, p.ID)
	return err
}

// subscriptions connects each topic to its handler.
func subscriptions(s store, outbox *events.Outbox) []events.Subscription {
	f := follower{s, outbox}
	return []events.Subscription{events.Subscribe(notices, events.On(WasAdded, f.added), events.On(IsDue, f.due))}
}

// newHandler returns the module's HTTP routes.
func newHandler(s store, outbox *events.Outbox, log *slog.Logger) http.Handler {
	answer := func(w http.ResponseWriter, r *http.Request, code int, v any, err error) {
		if err != nil {
			if status.CodeOf(err) == status.Internal { // other errors are fully explained to the client
				log.ErrorContext(r.Context(), "request failed", "err", err)
			}
			web.WriteProblem(w, r, err)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(code)
		_ = json.NewEncoder(w).Encode(v) // fails only if the client has disconnected
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /plains/{$}", func(w http.ResponseWriter, r *http.Request) {
		var p Plain
		if err := json.NewDecoder(r.Body).Decode(&p); err != nil || strings.TrimSpace(p.Name) == "" {
			web.WriteProblem(w, r, status.New(status.Invalid, "", `send {"name": "…"}`))
			return
		}
		p = Plain{ID: uuid.Must(uuid.NewV7()).String(), Name: p.Name}
		err := s.Write(r.Context(), func(ctx context.Context, sql storage.DBTX) error {
			if _, err := sql.ExecContext(ctx, "INSERT INTO plains (id, name, noticed, reminded) VALUES ($1, $2, false, false)", p.ID, p.Name); err != nil {
				return err
			}
			return outbox.Publish(ctx, WasAdded.Fact(p)) // committed in the same transaction as the row
		})
		answer(w, r, http.StatusCreated, p, err)
	})
	mux.HandleFunc("GET /plains/{$}", func(w http.ResponseWriter, r *http.Request) {
		list := []Plain{}
		err := s.Read(r.Context(), func(ctx context.Context, sql storage.DBTX) error {
			list = list[:0] // on PostgreSQL, Read may retry this function
			rows, err := sql.QueryContext(ctx, "SELECT id, name, noticed, reminded FROM plains ORDER BY id DESC LIMIT 100")
			if err != nil {
				return err
			}
			defer func() { _ = rows.Close() }() // rows.Err reports any failure
			for rows.Next() {
				var p Plain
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

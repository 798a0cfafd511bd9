package broker_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing/fstest"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/web"
)

// init registers the child "program", a holon program with all built-in brokers. Its module till publishes events on request, and
// records the payments that arrive through inlets. Its module books records till's transfers, which gives the benchmarks a baseline
// between two modules.
func init() {
	childPrograms["program"] = func() {
		p := cmd.Program{Name: "program", Modules: []modules.Module{gatewayfx.Module(), tillModule(), booksModule()}}
		for _, b := range builtInBrokers() {
			p.Brokers = append(p.Brokers, b.kind)
		}
		os.Exit(p.Main()) //nolint:forbidigo // this is the main function of a child
	}
}

// change is the data of every event.
type change struct {
	Key     string `json:"key"`
	Version int64  `json:"version"`
	// Padding gives the event a realistic size, and has characters that a wrong encoding would damage.
	Padding string `json:"note"`
}

// largePaddingSize is the padding of the first event of each key that begins with "large/".
const largePaddingSize = 100 << 10

func newChange(key string, version int64) change {
	size := 200
	if version == 1 && strings.HasPrefix(key, "large/") {
		size = largePaddingSize
	}
	return change{Key: key, Version: version, Padding: `"größer" <&> 日本 \ ` + strings.Repeat("x", size)}
}

func tillTopic(name string) contract.Topic[change] {
	return contract.Topic[change]{Name: name, Schema: 1, Key: func(c change) string { return c.Key }, Version: func(c change) int64 { return c.Version }}
}

const (
	privateTopic  = "till.counted"
	inboundTopic  = "till.paid"
	transferTopic = "till.transferred"
	// unnamedTopic is public, and no outlet names it.
	unnamedTopic = "till.sold_by_hand"
)

// publicTopic returns the topic of one broker's outlet. Separate topics let the checks of all brokers run concurrently.
func publicTopic(kind string) string { return "till.sold_by_" + kind }

func tillModule() modules.Module {
	inbound := []contract.AnyTopic{tillTopic(inboundTopic)}
	public := []contract.AnyTopic{tillTopic(unnamedTopic)}
	for _, b := range builtInBrokers() {
		public = append(public, tillTopic(publicTopic(b.kind.Name)))
	}
	own := slices.Concat(public, inbound, []contract.AnyTopic{tillTopic(privateTopic), tillTopic(transferTopic)})
	return recordingModule("till", "till.payments", tillTopic(inboundTopic), own...).
		With(modules.Inbound(inbound...), modules.InboundAdapter("line", adaptLine), modules.Public(public...))
}

func booksModule() modules.Module {
	return recordingModule("books", "books.transfers", tillTopic(transferTopic))
}

const recorderTables = `-- +goose Up
CREATE TABLE requests (id text PRIMARY KEY);
CREATE TABLE effects (key text NOT NULL, place bigint NOT NULL, version bigint NOT NULL, PRIMARY KEY (key, place));

-- +goose Down
DROP TABLE effects;
DROP TABLE requests;
`

// recordingModule returns a module whose subscriber inserts a row, called an effect, for each event that it handles.
func recordingModule(name, subscriber string, topic contract.Topic[change], own ...contract.AnyTopic) modules.Module {
	m := modules.New(contract.Contract{Module: name, Major: 1, Topics: own},
		modules.About("publishes and records changes"), modules.Handler(modules.HTTP{
			Prefix: "/" + name + "/", Strip: true, Access: web.Public,
			Streams: true, Handler: (*recorder).routes,
		}))
	s := contract.Subscriber{Name: subscriber, Topics: []contract.AnyTopic{topic}}
	return m.With(
		modules.Database(fstest.MapFS{"00001_tables.sql": {Data: []byte(recorderTables)}}),
		modules.Subscribe(s, modules.On(topic, (*recorder).record)),
		newRecorder)
}

// recorder has the event handler and the HTTP handlers of a recording module.
type recorder struct {
	store  *moduledb.Queries[recorderQueries]
	outbox *events.Outbox
}

// recorderQueries prepares the handler's statement, as generated queries do. A slow handler would lower the benchmarks' baseline.
type recorderQueries struct {
	sqlconn.DBTX
	insertEffect *sql.Stmt
}

func newRecorder(db *moduledb.DB, outbox *events.Outbox) *recorder {
	return &recorder{outbox: outbox, store: moduledb.Bind(db, func(ctx context.Context, db sqlconn.DBTX) (recorderQueries, error) {
		record, err := db.PrepareContext(ctx, "INSERT INTO effects VALUES ($1, (SELECT coalesce(max(place), 0) + 1 FROM effects WHERE key = $1), $2)")
		return recorderQueries{db, record}, err
	})}
}

// record appends the version to the key's effects. It does not check the version, so duplicates and wrong order stay visible.
func (r *recorder) record(ctx context.Context, c change) error {
	q, err := r.store.Within(ctx)
	if err != nil {
		return err
	}
	_, err = q.insertEffect.ExecContext(ctx, c.Key, c.Version)
	return err
}

func (r *recorder) routes() http.Handler {
	mux := http.NewServeMux()
	for pattern, serve := range map[string]func(http.ResponseWriter, *http.Request) error{
		"POST /publish": r.servePublish, "GET /effects": r.serveEffects, "GET /count": r.serveCount, "GET /hold": r.serveHold,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, req *http.Request) {
			if err := serve(w, req); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
			}
		})
	}
	return mux
}

// publishRequest lists the events to publish in one transaction. A second request with the same ID does nothing, so a client may retry
// after a crash.
type publishRequest struct {
	ID, Topic string
	Changes   []change
	RollBack  bool
}

var errRolledBack = errors.New("rolled back as requested")

func (r *recorder) servePublish(_ http.ResponseWriter, req *http.Request) error {
	var a publishRequest
	if err := json.NewDecoder(req.Body).Decode(&a); err != nil {
		return err
	}
	return r.store.Write(req.Context(), func(ctx context.Context, q recorderQueries) error {
		result, err := q.ExecContext(ctx, "INSERT INTO requests VALUES ($1) ON CONFLICT DO NOTHING", a.ID)
		if err != nil {
			return err
		}
		if n, err := result.RowsAffected(); n == 0 {
			return err
		}
		for _, c := range a.Changes {
			if err := r.outbox.Publish(ctx, tillTopic(a.Topic).Fact(c)); err != nil {
				return err
			}
		}
		if a.RollBack {
			return errRolledBack
		}
		return nil
	})
}

const fromEffectsWithPrefix = " FROM effects WHERE substr(key, 1, length($1)) = $1"

// serveEffects responds with the history of the keys that begin with the parameter "prefix".
func (r *recorder) serveEffects(w http.ResponseWriter, req *http.Request) error {
	var h history
	err := r.store.Read(req.Context(), func(ctx context.Context, q recorderQueries) error {
		h = history{}
		rows, err := q.QueryContext(ctx, "SELECT key, version"+fromEffectsWithPrefix+" ORDER BY key, place", req.FormValue("prefix"))
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			var c change
			if err := rows.Scan(&c.Key, &c.Version); err != nil {
				return err
			}
			h.add(c)
		}
		return rows.Err()
	})
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(h)
}

func (r *recorder) serveCount(w http.ResponseWriter, req *http.Request) error {
	var n int
	err := r.store.Read(req.Context(), func(ctx context.Context, q recorderQueries) error {
		return q.QueryRowContext(ctx, "SELECT count(*)"+fromEffectsWithPrefix, req.FormValue("prefix")).Scan(&n)
	})
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(n)
}

// serveHold sends the response header, and keeps a write transaction open until the client disconnects. On SQLite, this blocks all
// other writes.
func (r *recorder) serveHold(w http.ResponseWriter, req *http.Request) error {
	return r.store.Write(context.WithoutCancel(req.Context()), func(context.Context, recorderQueries) error {
		w.Header().Set("Content-Type", "text/event-stream")
		err := http.NewResponseController(w).Flush()
		<-req.Context().Done()
		return err
	})
}

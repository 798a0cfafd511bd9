// Package page is a module that serves an http.Handler, and has its own database and events.
package page

import (
	"context"
	"database/sql"
	"embed"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"

	"holon/modules"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
	"holon/transport/web"
)

// Page is the record that the module stores. The handler of WasAdded sets Noticed.
type Page struct {
	ID      int64  `json:"id"`
	Name    string `json:"name"`
	Noticed bool   `json:"noticed"`
}

// WasAdded is published for each new page. Events with the same key arrive in order.
var WasAdded = contract.Topic[Page]{Name: "page.added", Schema: 1, Key: func(p Page) string { return strconv.FormatInt(p.ID, 10) }}

//go:embed migrations
var migrations embed.FS

// Module declares the module, for the program's list of modules.
func Module() modules.Module {
	return modules.New(contract.Contract{Module: "page", Major: 1, Topics: []contract.AnyTopic{WasAdded}}, newServer,
		modules.Handler(modules.HTTP{Prefix: "/pages/", Handler: (*server).routes, Access: web.Public}), // without Access, users must sign in
		modules.Database(migrations), modules.On(WasAdded, (*server).notice))
}

type server struct {
	db     *sql.DB
	outbox *events.Outbox
}

// newServer can take what it needs as parameters, such as the Service of another module.
func newServer(db *sql.DB, outbox *events.Outbox) *server { return &server{db, outbox} }

func (s *server) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /pages/{$}", s.add)
	mux.HandleFunc("GET /pages/{id}", s.get)
	return mux
}

// add stores the row and its event in one transaction. The inner function may run twice, so it must change only the database.
func (s *server) add(w http.ResponseWriter, r *http.Request) {
	var in struct{ Name string }
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil || in.Name == "" {
		web.WriteProblem(w, r, status.New(status.Invalid, "", `send {"name": "…"}`))
		return
	}
	p := Page{Name: in.Name}
	err := storage.Transact(r.Context(), s.db, func(ctx context.Context) error {
		if err := s.db.QueryRowContext(ctx, `INSERT INTO pages (name) VALUES ($1) RETURNING id`, p.Name).Scan(&p.ID); err != nil {
			return err
		}
		return s.outbox.Publish(ctx, WasAdded.Fact(p))
	})
	s.respond(w, r, http.StatusCreated, p, err)
}

func (s *server) get(w http.ResponseWriter, r *http.Request) {
	var p Page
	id, _ := strconv.ParseInt(r.PathValue("id"), 10, 64) // an invalid ID finds no row
	err := s.db.QueryRowContext(r.Context(), `SELECT id, name, noticed FROM pages WHERE id = $1`, id).Scan(&p.ID, &p.Name, &p.Noticed)
	if errors.Is(err, sql.ErrNoRows) {
		err = status.New(status.NotFound, "", "there is no such page")
	}
	s.respond(w, r, http.StatusOK, p, err)
}

// notice handles an event in a transaction, and takes effect once. For a mail or a call of another module, use modules.Job instead.
func (s *server) notice(ctx context.Context, p Page) error {
	_, err := s.db.ExecContext(ctx, `UPDATE pages SET noticed = true WHERE id = $1`, p.ID)
	return err
}

// respond sends the body as JSON, or the error.
func (s *server) respond(w http.ResponseWriter, r *http.Request, code int, body any, err error) {
	if err != nil {
		web.WriteProblem(w, r, err) // it logs the cause of an internal error, which the client does not get
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has disconnected
}

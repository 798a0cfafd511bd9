// Command buggy is a program with planted bugs, which the tests find with the console and with holon requests. A comment that begins
// with "bug:" marks each line that they must point to.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"sync/atomic"
	"testing/fstest"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/web"
)

func main() {
	os.Exit(cmd.Program{Name: "buggy", Modules: []modules.Module{gatewayfx.Module(), shelfModule(), priceModule()}}.Main())
}

type book struct {
	Title    string `json:"title"`
	Password string `json:"password,omitempty"`
}

type price struct {
	Cents int `json:"cents"`
}

var (
	getPrice = contract.Method[book, price]{Name: "price.get", Idempotent: true, Callers: []contract.Caller{"shelf"}}
	wasAdded = contract.Topic[book]{Name: "shelf.added", Schema: 1, Key: func(b book) string { return b.Title }}

	migrations = fstest.MapFS{"00001_books.sql": {Data: []byte("-- +goose Up\nCREATE TABLE books (title text NOT NULL, secret text);\n")}}
)

// shelf serves /books/, calls the module price, and publishes shelf.added.
type shelf struct {
	db     *sql.DB
	outbox *events.Outbox
	log    *slog.Logger
	prices priceClient
}

func shelfModule() modules.Module {
	m := modules.New(contract.Contract{Module: "shelf", Major: 1, Topics: []contract.AnyTopic{wasAdded}},
		modules.Handler(modules.HTTP{Prefix: "/books/", Access: web.Public, Handler: (*shelf).routes}))
	return m.With(func(db *sql.DB, outbox *events.Outbox, log *slog.Logger, prices priceClient) *shelf {
		return &shelf{db, outbox, log, prices}
	}, modules.Database(migrations))
}

func (s *shelf) routes() http.Handler {
	mux := http.NewServeMux()
	for pattern, handle := range map[string]http.HandlerFunc{
		"POST /books/{$}": s.add, "GET /books/search": s.search, "GET /books/{title}/price": s.price,
		"GET /books/panic": func(http.ResponseWriter, *http.Request) {
			panic("the shelf has collapsed") // bug: handler
		},
		"GET /books/typo": func(w http.ResponseWriter, r *http.Request) {
			_, err := s.db.ExecContext(r.Context(), "DELETE FROM boks")
			web.WriteProblem(w, r, err) // bug: typo
		},
	} {
		mux.Handle(pattern, handle)
	}
	return mux
}

func (s *shelf) add(w http.ResponseWriter, r *http.Request) {
	var b book
	err := json.NewDecoder(r.Body).Decode(&b)
	if err == nil {
		s.log.InfoContext(r.Context(), "adding a book", "book", b)
		err = storage.Transact(r.Context(), s.db, func(ctx context.Context) error {
			if _, err := s.db.ExecContext(ctx, "INSERT INTO books VALUES ($1, $2)", b.Title, b.Password); err != nil {
				return err
			}
			return s.outbox.Publish(ctx, wasAdded.Fact(book{Title: b.Title}))
		})
	}
	respond(w, r, b, err)
}

const slowQuery = "WITH RECURSIVE pages(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM pages WHERE n < 300000) SELECT count(*) FROM pages"

func (s *shelf) search(w http.ResponseWriter, r *http.Request) {
	var books, pages int
	err := errors.Join(
		s.db.QueryRowContext(r.Context(), "SELECT count(*) FROM books").Scan(&books),
		s.db.QueryRowContext(r.Context(), slowQuery).Scan(&pages), // bug: slow
	)
	respond(w, r, map[string]int{"books": books, "pages": pages}, err)
}

func (s *shelf) price(w http.ResponseWriter, r *http.Request) {
	p, err := s.prices.get(r.Context(), book{Title: r.PathValue("title")})
	respond(w, r, p, err)
}

func respond(w http.ResponseWriter, r *http.Request, body any, err error) {
	if err != nil {
		web.WriteProblem(w, r, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has disconnected
}

type priceClient struct {
	get func(context.Context, book) (price, error)
}

// priceList offers price.get, and handles shelf.added.
type priceList struct {
	db       *sql.DB
	cents    map[string]*price
	attempts atomic.Int32
}

func priceModule() modules.Module {
	return modules.New(contract.Contract{Module: "price", Major: 1, Methods: []contract.Described{getPrice}},
		func(db *sql.DB) *priceList { return &priceList{db: db} },
		modules.Serve(
			func(l rpc.Link) priceClient { return priceClient{rpc.Bind(l, getPrice)} },
			func(p *priceList) []rpc.Handler { return []rpc.Handler{rpc.Handle(getPrice, p.get)} }),
		modules.Database(migrations), modules.On(wasAdded, (*priceList).list))
}

func (p *priceList) get(_ context.Context, b book) (price, error) {
	return *p.cents[b.Title], nil // bug: nil
}

// list fails twice, and then succeeds.
func (p *priceList) list(ctx context.Context, b book) error {
	if p.attempts.Add(1)%3 != 0 {
		return errors.New("the price list is locked")
	}
	_, err := p.db.ExecContext(ctx, "INSERT INTO books (title) VALUES ($1)", b.Title)
	return err
}

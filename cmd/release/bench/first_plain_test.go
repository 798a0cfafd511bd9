package bench

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

const (
	// plainDatabaseVariable makes the test binary run servePlain on the database that it names.
	plainDatabaseVariable = "BENCH_PLAIN_DATABASE"

	createItems = `CREATE TABLE items (sku text PRIMARY KEY, price bigint NOT NULL, sold bigint NOT NULL DEFAULT 0);`
	selectItem  = `SELECT price, sold FROM items WHERE sku = $1`
)

// plain serves the reads of firstProgram without holon, in a process of its own.
var plain = contender{"plain", func(t testing.TB, pg *postgresServer, cfg systemConfig) *system {
	s := &system{name: "plain", products: newProducts(productCount)}
	if cfg.newRoute == nil {
		s.route.address = filepath.Join(t.TempDir(), "stock.db")
	} else {
		s.db = pg.newDatabase(t)
		s.route = cfg.newRoute(t, s.db.address)
		execute(t, s.db.DB, "CREATE SCHEMA stock; SET LOCAL search_path = stock;"+createItems+addProducts)
		execute(t, s.db.DB, "VACUUM ANALYZE stock.items")
	}
	self, err := os.Executable()
	require.NoError(t, err)
	n := nodetest.StartProcess(t, nodetest.Program{Path: self, Env: []string{plainDatabaseVariable + "=" + s.route.address}}.Command())
	n.URL = "http://" + n.AwaitOutputMatch(`listening on (\S+)\n`)[1]
	s.nodes = []*nodetest.Node{n}
	return s
}}

type item struct {
	Price int64 `json:"price"`
	Sold  int64 `json:"sold"`
}

// servePlain serves until the process is killed. It passes each request's context to a prepared statement, and has no middleware.
func servePlain(database string) error {
	addRoutes := addPlainSQLiteRoutes
	if strings.HasPrefix(database, "postgres") {
		addRoutes = addPlainPostgresRoutes
	}
	mux := http.NewServeMux()
	if err := addRoutes(mux, database); err != nil {
		return err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Fprintln(os.Stdout, "listening on", listener.Addr())
	return http.Serve(listener, mux)
}

func addPlainPostgresRoutes(mux *http.ServeMux, address string) error {
	cfg, err := pgxpool.ParseConfig(address)
	if err != nil {
		return err
	}
	cfg.MaxConns, cfg.ConnConfig.RuntimeParams["search_path"] = 16, "stock"
	pool, err := pgxpool.NewWithConfig(context.Background(), cfg)
	mux.HandleFunc("GET /items/{sku}", func(w http.ResponseWriter, r *http.Request) {
		writeItem(w, pool.QueryRow(r.Context(), selectItem, r.PathValue("sku")))
	})
	mux.HandleFunc("GET /queries/{name}", func(w http.ResponseWriter, r *http.Request) {
		writeItem(w, pool.QueryRow(r.Context(), extraQueries[r.PathValue("name")], r.PathValue("name")))
	})
	return err
}

func addPlainSQLiteRoutes(mux *http.ServeMux, path string) error {
	db, err := sql.Open("sqlite", path+"?_pragma=busy_timeout(5000)&_pragma=journal_mode(WAL)")
	if err != nil {
		return err
	}
	db.SetMaxOpenConns(4)
	db.SetMaxIdleConns(4)
	if _, err := db.Exec(createItems + addProducts); err != nil {
		return err
	}
	statement, err := db.Prepare(selectItem)
	mux.HandleFunc("GET /items/{sku}", func(w http.ResponseWriter, r *http.Request) {
		writeItem(w, statement.QueryRowContext(r.Context(), r.PathValue("sku")))
	})
	return err
}

func writeItem(w http.ResponseWriter, row pgx.Row) {
	var found item
	if err := row.Scan(&found.Price, &found.Sold); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(found) // the client checks the reply
}

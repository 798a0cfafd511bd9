package store_test

import (
	"context"
	"database/sql"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/order/internal/store"
	"holon/modules/runtime/db/moduledb"
)

// TestPlans pins the index that SQLite uses for each query. SQLite chooses by estimates, and a query that scans all orders still
// returns the right result, so no other test would notice that it gets slower and slower.
func TestPlans(t *testing.T) {
	t.Parallel()
	require.Equal(t, map[string]string{
		"Customer":                   "sqlite_autoindex_customers_1",
		"InsertOrder":                "sqlite_autoindex_customers_1",
		"MergeCustomer":              "",
		"Order":                      "sqlite_autoindex_orders_1",
		"OrdersBefore":               "sqlite_autoindex_orders_1",
		"OrdersInStatusBefore":       "orders_by_status",
		"OrdersOfUserBefore":         "sqlite_autoindex_orders_1 orders_of_user",
		"OrdersOfUserInStatusBefore": "orders_of_user",
		"RemoveCustomer":             "sqlite_autoindex_customers_1",
		"SaveOrder":                  "sqlite_autoindex_orders_1",
	}, plans(t))
}

// plans returns the indexes that each query searches, by the query's name.
func plans(t *testing.T) map[string]string {
	t.Helper()
	migrations, err := fs.Sub(store.Migrations, "migrations")
	require.NoError(t, err)
	d, err := moduledb.New(moduledb.Params{
		Module: "order", Dir: t.TempDir(), Migrations: migrations, Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	require.NoError(t, d.Open(t.Context()))
	defer func() { require.NoError(t, d.Close(t.Context())) }()
	files, err := filepath.Glob("db/*.sql.go")
	require.NoError(t, err)
	byName := make(map[string]string)
	for _, file := range files {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, query := range namedQuery.FindAllStringSubmatch(string(source), -1) {
			byName[query[1]], err = explain(t.Context(), moduledb.SQL(d), query[0])
			require.NoError(t, err, query[0])
		}
	}
	return byName
}

var (
	// namedQuery matches a query in the code that sqlc generates.
	namedQuery = regexp.MustCompile("-- name: (\\w+)[^`]+")
	parameter  = regexp.MustCompile(`\$\d`)
	// bounded matches the scans of the few rows that a subquery has returned.
	bounded   = regexp.MustCompile(`^SCAN [abc]$`)
	indexName = regexp.MustCompile(`SEARCH .* INDEX (\w+)`)
)

func explain(ctx context.Context, db *sql.DB, query string) (string, error) {
	distinct := make(map[string]bool)
	for _, p := range parameter.FindAllString(query, -1) {
		distinct[p] = true
	}
	rows, err := db.QueryContext(ctx, "EXPLAIN QUERY PLAN "+query, make([]any, len(distinct))...)
	if err != nil {
		return "", err
	}
	defer rows.Close()
	var indexes []string
	for rows.Next() {
		var id, parent, unused int
		var step string
		if err := rows.Scan(&id, &parent, &unused, &step); err != nil {
			return "", err
		}
		if strings.HasPrefix(step, "SCAN") && !bounded.MatchString(step) {
			return "", fmt.Errorf("%s reads a whole table", step)
		}
		if found := indexName.FindStringSubmatch(step); found != nil && !slices.Contains(indexes, found[1]) {
			indexes = append(indexes, found[1])
		}
	}
	return strings.Join(indexes, " "), rows.Err()
}

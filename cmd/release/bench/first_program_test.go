package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

const productCount = 2000

// addProducts follows the page's migration. Each product has its own price, so that a reply to another request would be noticed.
var addProducts = fmt.Sprintf(`INSERT INTO items (sku, price)
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d) SELECT 's' || i, i FROM n;
CREATE TABLE shelves (name text PRIMARY KEY, size bigint NOT NULL);
INSERT INTO shelves (name, size) VALUES ('shelf', 1);
`, productCount)

// extraQueries are run by GET /queries/{name}, with the name as their argument. The reply has the result as its price and sold.
var extraQueries = map[string]string{
	"slow":  `SELECT 1, 0 FROM pg_sleep(2) WHERE $1 = 'slow'`,
	"shelf": `SELECT size, 0 FROM shelves WHERE name = $1`,
	"sold":  `SELECT 0, CAST(sum(sold) AS bigint) FROM items WHERE $1 = 'sold'`,
}

// firstMain lists the same modules as the main.go that the page's commands generate.
const firstMain = `package main

import (
	"os"

	"holon/cmd"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/registry/registryfx"
	"holon/modules/user/userfx"
	"shop/modules/sale/salefx"
	"shop/modules/stock/stockfx"
)

func main() {
	os.Exit(cmd.Main(gatewayfx.Module(), registryfx.Module(), userfx.Module(), stockfx.Module(), salefx.Module()))
}
`

const extraMethod = `
var queries = %#v

func (s *service) Query(ctx context.Context, r stock.GetRequest) (item stock.Item, err error) {
	err = s.db.QueryRowContext(ctx, queries[r.SKU], r.SKU).Scan(&item.Price, &item.Sold)
	return item, err
}
`

// fileBlock matches a block of code whose first line is a comment with the path of its file.
var fileBlock = regexp.MustCompile("(?s)```(?:go|sql)\n((?://|--) (modules/\\S+)\n.*?)```")

// firstProgram is the program of docs/first-modules.md, with addProducts and extraQueries in its module stock.
type firstProgram struct{ nodetest.Program }

// buildFirstProgram builds the page's code blocks against this checkout. The binary stays in bin/test, so that a later run links it only
// after a change.
func buildFirstProgram(t testing.TB) firstProgram {
	root, err := filepath.Abs(filepath.Join("..", "..", ".."))
	require.NoError(t, err)
	read := func(path string) string {
		text, err := os.ReadFile(filepath.Join(root, path))
		require.NoError(t, err)
		return string(text)
	}
	files := map[string]string{
		"go.mod": strings.Replace(read("go.mod"), "module holon", "module shop", 1) +
			fmt.Sprintf("\nrequire holon v0.0.0\n\nreplace holon => %q\n", root),
		"go.sum":  read("go.sum"),
		"main.go": firstMain,
		"modules/stock/stockfx/migrations/00002_products.sql": "-- +holon portable\n-- +goose Up\n" + addProducts,
	}
	for _, block := range fileBlock.FindAllStringSubmatch(read("docs/first-modules.md"), -1) {
		files[block[2]] = block[1]
	}
	insertAfter := func(path, anchor, lines string) {
		require.Contains(t, files[path], anchor, "docs/first-modules.md has changed its file %s", path)
		files[path] = strings.Replace(files[path], anchor, anchor+"\n"+lines, 1)
	}
	insertAfter("modules/stock/stock.go", "(Item, error)", "//holon:idempotent\nQuery(ctx context.Context, r GetRequest) (Item, error)")
	insertAfter("modules/stock/stockfx/module.go", "web.Public}, s.Get)",
		`web.Bind(a, web.Route{Method: "GET", Path: "/queries/{sku}", ID: "query", Access: web.Public}, s.Query)`)
	files["modules/stock/stockfx/module.go"] += fmt.Sprintf(extraMethod, extraQueries)

	dir := t.TempDir()
	for path, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, filepath.Dir(path)), 0o750))
		require.NoError(t, os.WriteFile(filepath.Join(dir, path), []byte(text), 0o600))
	}
	goTool, binary := nodetest.Program{Path: "go", Env: []string{"CGO_ENABLED=0", "GOWORK=off"}}, filepath.Join(root, "bin", "test", "first-modules")
	goTool.Run(t, "generate", "-C", dir, "./...")
	goTool.Run(t, "build", "-C", dir, "-trimpath", "-ldflags", "-w", "-o", binary)
	return firstProgram{nodetest.Program{Path: binary}}
}

// These placements have no route to PostgreSQL, and so use SQLite. splitOnSQLite has a node each for the gateway, stock and sale.
var oneNodeOnSQLite, splitOnSQLite = systemConfig{nodes: 1}, systemConfig{nodes: 3}

// contender returns the program under a load that asks for the given number of products. The first node has the gateway.
func (p firstProgram) contender(name string, products int) contender {
	return contender{name, func(t testing.TB, pg *postgresServer, cfg systemConfig) *system {
		s := new(system)
		switch {
		case cfg.newRoute != nil:
			s = startOnPostgres(t, pg, p.Program, t.TempDir(), cfg)
			execute(t, s.db.DB, "VACUUM ANALYZE stock.items")
		case cfg.nodes == 1:
			s.nodes = startNodes(t, p.Program, t.TempDir(), 1)
		default:
			s.nodes = p.StartCluster(t, t.TempDir(), []string{"gateway,registry,user", "stock", "sale"}, "--log-format", "json")
		}
		s.name, s.products = name, newProducts(products)
		return s
	}}
}

// product holds the requests for a row of addProducts and their replies, so that the load need not format them.
type product struct{ path, unsoldReply, saleRequest, saleReply string }

func newProducts(count int) (products []product) {
	for i := 1; i <= count; i++ {
		products = append(products, product{
			path: fmt.Sprint("/items/s", i), unsoldReply: itemReply(i, 0),
			saleRequest: fmt.Sprintf(`{"sku":"s%d"}`, i), saleReply: fmt.Sprintf(`{"sku":"s%d","price":%[1]d}`, i),
		})
	}
	return products
}

func itemReply(price int, sold int64) string {
	return fmt.Sprintf(`{"price":%d,"sold":%d}`, price, sold)
}

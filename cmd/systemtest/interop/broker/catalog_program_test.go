package broker_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd"
	"holon/docs/examples/catalog"
	"holon/modules"
	"holon/modules/broker"
	"holon/modules/broker/kafka"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/web"
)

// init registers the child "catalog", a holon program with the module of docs/debezium.md. It adds a route that returns the module's rows,
// and the topic tagAdded.
func init() {
	childPrograms["catalog"] = func() {
		module := catalog.Module().With(modules.Handler(modules.HTTP{Prefix: "/catalog/", Access: web.Public, Handler: newRowsHandler}),
			modules.Inbound(tagAdded), modules.On(tagAdded, addTag))
		opened := kernel.Open(module)
		opened.Contract.Topics = append(opened.Contract.Topics, tagAdded)
		module = modules.Module(kernel.Seal(opened))
		p := cmd.Program{Name: "catalog", Modules: []modules.Module{gatewayfx.Module(), module}, Brokers: []broker.Kind{kafka.Kind()}}
		os.Exit(p.Main()) //nolint:forbidigo // this is the main function of a child
	}
}

// tagAdded takes inserts without the adapter debezium, which have no position.
var tagAdded = contract.Topic[catalog.Change[catalog.Tag]]{Name: "catalog.tag_added", Schema: 1}

func addTag(ctx context.Context, c catalog.Change[catalog.Tag], db *sql.DB) error {
	_, err := db.ExecContext(ctx, `INSERT INTO tags (product, tag) VALUES ($1, $2)`, c.After.Product, c.After.Tag)
	return err
}

func newRowsHandler(db *sql.DB) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		rows, err := readCatalog(r.Context(), db)
		if err == nil {
			err = json.NewEncoder(w).Encode(rows)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
}

// readCatalog returns the rows of the tables products and tags as sorted lines of JSON. It works on the source and on the copy.
func readCatalog(ctx context.Context, db *sql.DB) ([]string, error) {
	var p struct {
		ID                      int64
		SKU, Price, Description string
		Colour                  *string
		Details                 []byte
		SoldFrom                *time.Time
		ChangedAt               time.Time
	}
	products, err := readLines(ctx, db, `SELECT id, sku, price, colour, description, details, sold_from, changed_at FROM products`,
		[]any{&p.ID, &p.SKU, &p.Price, &p.Colour, &p.Description, &p.Details, &p.SoldFrom, &p.ChangedAt}, func() []any {
			// Encoding the details as JSON removes their white space, in which the engines differ.
			return []any{p.ID, p.SKU, p.Price, p.Colour, p.Description, p.Details == nil, json.RawMessage(p.Details), p.SoldFrom, p.ChangedAt.UTC()}
		})
	if err != nil {
		return nil, err
	}
	var tag catalog.Tag
	tags, err := readLines(ctx, db, `SELECT product, tag FROM tags`, []any{&tag.Product, &tag.Tag}, func() []any { return []any{tag} })
	return slices.Sorted(slices.Values(append(products, tags...))), err
}

// readLines scans each row of a query into columns, and encodes what line then returns.
func readLines(ctx context.Context, db *sql.DB, query string, columns []any, line func() []any) (lines []string, err error) {
	rows, err := db.QueryContext(ctx, query)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		if err := rows.Scan(columns...); err != nil {
			return nil, err
		}
		text, err := json.Marshal(line())
		if err != nil {
			return nil, err
		}
		lines = append(lines, string(text))
	}
	return lines, rows.Err()
}

// codeOfManual returns the first block of code in a page of the manual that has a language, and contains a text.
func codeOfManual(t testing.TB, page, language, text string) string {
	t.Helper()
	markdown, err := os.ReadFile("../../../../docs/" + page)
	require.NoError(t, err)
	for _, block := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(string(markdown), -1) {
		if strings.Contains(block[1], text) {
			return block[1]
		}
	}
	require.FailNow(t, "the manual lacks a sample", "%s has no %s with %q", page, language, text)
	return ""
}

// catalogCluster runs the program catalog.
type catalogCluster struct{ *cluster }

// startCatalog starts the program with the inlets of the manual. They read from the broker at addr, in consumer groups of their own.
func startCatalog(t testing.TB, addr, database string, nodes int) catalogCluster {
	t.Helper()
	c := catalogCluster{newClusterOf(t, "catalog", database, nodes)}
	group := fmt.Sprintf("session_timeout: 3s, group: %s-", c.nodes[0].http[strings.IndexByte(c.nodes[0].http, ':')+1:])
	c.start(t, strings.NewReplacer("127.0.0.1:9092", addr, "group: ", group).Replace(codeOfManual(t, "debezium.md", "yaml", "inlets:")))
	return c
}

// awaitRows waits until the module has exactly the wanted rows.
func (c catalogCluster) awaitRows(t testing.TB, want []string) {
	t.Helper()
	await(t, "the copy", func() error {
		var got []string
		if err := c.get(t.Context(), c.nextNode().http+"/catalog/rows", &got); err != nil {
			return err
		}
		for i := range min(len(got), len(want)) {
			if got[i] != want[i] {
				return fmt.Errorf("the copy has %.300s in place of %.300s; parked: %q", got[i], want[i], c.parkedReasons(t))
			}
		}
		return errorUnless(len(got) == len(want), "the copy has %d rows in place of %d; parked: %q", len(got), len(want), c.parkedReasons(t))
	})
}

func (c catalogCluster) parkedReasons(t testing.TB) (reasons []string) {
	for _, d := range c.deliveries(t, url.Values{"state": {"parked"}}) {
		reasons = append(reasons, d.Reason)
	}
	return reasons
}

// awaitParked waits until exactly one change is parked, requires a text in its reason, and drops it.
func (c catalogCluster) awaitParked(t testing.TB, reason string) {
	t.Helper()
	await(t, "a parked change", func() error { return errorUnless(len(c.parkedReasons(t)) > 0, "none is parked") })
	reasons := c.parkedReasons(t)
	require.Len(t, reasons, 1)
	require.Contains(t, fmt.Sprintf("%.200s", reasons[0]), reason) // operators see only so much
	require.Equal(t, 1, c.runEventsCommand(t, "drop", "--subscriber", "catalog.events", "--state", "parked").Count)
}

// Package periodic combines the statements that each module of a node repeats on PostgreSQL, such as the renewal of a lease, into one
// statement for the node.
//
// The modules' loops wake at the same moment (wake.NextTick). The first caller waits briefly for the others, and then sends their
// statements as the parts of one WITH. No module is registered here, so a module that has stopped is simply not part of the next statement.
//
// The combined statement barely waits for locks. If it fails, each module sends its own statement, and so gets only its own error. A
// module whose statement failed or was slow then stays out (wake.Together) until that statement has succeeded quickly.
package periodic

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/writeflag"
	"holon/transport/runtime/wake"
)

const (
	// LockTimeout is how long a combined statement may wait for a lock.
	LockTimeout = 20 * time.Millisecond
	// gatherTime is how long the first caller waits for others.
	gatherTime = 20 * time.Millisecond
	// maxParts limits the modules in one statement, because each takes about ten entries of the server's lock table.
	maxParts = 64
)

// Query is one module's statement. It must name the schema of each table, return exactly one value, and be safe to repeat.
type Query struct {
	// Queries of the same Kind are combined.
	Kind, SQL string
	Args      []any
	// Dest receives the value.
	Dest any
	// WaitsForStandby is true for a write whose commit waits for a synchronous standby.
	WaitsForStandby bool
}

// Combiner is implemented by the connection for reads that moduledb.BindReadCommitted passes to its function on PostgreSQL.
type Combiner interface {
	// Combine calls [Combine] for the module.
	Combine(context.Context, Query) bool
}

// batchKey includes the connection pool, as a part of database. So different servers, roles and nodes never share a statement.
type batchKey struct {
	database postgres.Config
	kind     string
}

type batch struct {
	queries []Query
	// run waits for more queries, sends them, and reports success. It does so once, and blocks all its callers meanwhile.
	run func() bool
}

var (
	// mu guards gathering, and the queries of the batches in it.
	mu        sync.Mutex
	gathering = make(map[batchKey]*batch)
	parameter = regexp.MustCompile(`\$\d+`)
)

// Combine runs q together with the queries of other modules. If it returns false, the caller must send its statement itself. pool belongs
// to database, and has the [LockTimeout].
//
// Combine takes about wake.MaxTogetherDelay at most, and no caller can cancel it. So a module that stops does not fail the others.
func Combine(database postgres.Config, pool *sql.DB, q Query) bool {
	key := batchKey{database, q.Kind}
	mu.Lock()
	b := gathering[key]
	if b == nil {
		b = new(batch)
		gathering[key] = b
		b.run = sync.OnceValue(func() bool { return b.gatherAndSend(key, pool) })
	}
	b.queries = append(b.queries, q)
	mu.Unlock()
	return b.run()
}

func (b *batch) gatherAndSend(key batchKey, pool *sql.DB) bool {
	ctx, cancel := context.WithTimeout(context.Background(), wake.MaxTogetherDelay)
	defer cancel()
	<-time.After(gatherTime)
	mu.Lock()
	delete(gathering, key)
	mu.Unlock()
	if len(b.queries) == 1 {
		return false
	}
	slices.SortFunc(b.queries, func(x, y Query) int { return strings.Compare(x.SQL, y.SQL) }) // the same text keeps its plan
	for i := 0; i < len(b.queries); i += maxParts {
		end := min(i+maxParts, len(b.queries))
		series := fmt.Sprint(key.kind, " ", i)
		if send(ctx, pool, series, b.queries[i:end]) != nil {
			return false
		}
	}
	return true
}

// send runs the queries as one statement, whose only row has a column for each.
func send(ctx context.Context, pool *sql.DB, series string, queries []Query) error {
	var parts, columns []string
	var args, dest []any
	for i, q := range queries {
		text := parameter.ReplaceAllStringFunc(q.SQL, func(p string) string {
			n, _ := strconv.Atoi(p[1:]) // the pattern matches only digits
			return "$" + strconv.Itoa(len(args)+n)
		})
		parts = append(parts, fmt.Sprintf("q%d AS (%s)", i, text))
		columns = append(columns, fmt.Sprintf("(TABLE q%d)", i))
		args = append(args, q.Args...)
		dest = append(dest, q.Dest)
	}
	if queries[0].WaitsForStandby {
		ctx = writeflag.WaitsForStandby.Set(ctx)
	}
	text := pgdriver.SeriesPrefix + series + "\nWITH " + strings.Join(parts, ", ") + " SELECT " + strings.Join(columns, ", ")
	return pool.QueryRowContext(ctx, text+pgdriver.OwnStatementSuffix, args...).Scan(dest...)
}

package pgdriver

import (
	"context"
	"database/sql/driver"
	"fmt"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"holon/modules/storage/internal/sqlscan"
)

// statement is SQL, and what the server has said of its parameters and columns.
type statement struct {
	key
	// name is what it is prepared as, on connections whose session is their own.
	name string
	// params are types, and formats say how columns are asked for. Both are nil for built-in statements, which use text.
	params  []uint32
	formats []int16
	kind    kind
	// misses rises when it changes another number of rows than one, and falls slowly when it changes one.
	misses atomic.Int32
}

// key tells statements apart: the same text means other tables in another schema.
type key struct{ schema, text string }

var lastName atomic.Int64

func newStatement(k key) *statement {
	return &statement{key: k, name: "holon_" + strconv.FormatInt(lastName.Add(1), 10), kind: kindOf(k.text)}
}

// unprepared returns a run of SQL that is not kept on the server.
func unprepared(text string) *step { return &step{statement: &statement{key: key{text: text}}} }

// kind is what the first word of a statement tells.
type kind int

const (
	other kind = iota
	selects
	// mayChange is a query with a word in it that changes rows, as in a WITH.
	mayChange
	changes
	begins
)

var kinds = map[string]kind{
	"SELECT": selects, "WITH": selects, "INSERT": changes, "UPDATE": changes, "DELETE": changes, "BEGIN": begins, "START": begins,
}

func kindOf(text string) (k kind) {
	for _, token := range sqlscan.Tokens(text) {
		if k == other { // the first token
			if k = kinds[strings.ToUpper(token)]; k != selects {
				break
			}
		} else if sqlscan.IsOneOf(token, "INSERT", "UPDATE", "DELETE", "MERGE") {
			return mayChange
		}
	}
	return k
}

func builtIn(text string) *statement { return newStatement(key{text: text}) }

func (s *statement) describe(d *pgconn.StatementDescription) {
	s.params, s.formats = d.ParamOIDs, make([]int16, len(d.Fields))
	for i, f := range d.Fields {
		s.formats[i] = formatOf(f.DataTypeOID)
	}
}

// A statement is guessed to change one row until about one in ten of its runs has not.
const missWeight, missLimit = 8, 32

func (s *statement) guessable() bool { return s.misses.Load() < missLimit }

// count notes how many rows a run has changed. Two that do so at once may lose a count.
func (s *statement) count(rows int64) {
	if n := s.misses.Load(); rows != 1 {
		s.misses.Store(min(n+missWeight, 2*missLimit))
	} else if n > 0 {
		s.misses.Store(n - 1)
	}
}

// maxStatements bounds what a program leaves on the server that writes values into its SQL.
const maxStatements = 2048

// statements are those that the server has described.
type statements struct {
	mu    sync.RWMutex
	known map[key]*statement
}

func (all *statements) get(k key) *statement {
	all.mu.RLock()
	defer all.mu.RUnlock()
	return all.known[k]
}

// add reports whether there was room.
func (all *statements) add(s *statement) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.known == nil {
		all.known = make(map[key]*statement)
	}
	all.known[s.key] = s
	return len(all.known) <= maxStatements
}

func (all *statements) clear() {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.known = nil
}

// encoder turns arguments into what the server reads. It is for one goroutine.
type encoder struct {
	types   *pgtype.Map
	builder pgx.ExtendedQueryBuilder
}

// bind returns a run of a statement. It keeps nothing of the arguments, which their owner may change before the step is sent.
func (e *encoder) bind(s *statement, args []any) (_ *step, err error) {
	defer survive(&err)
	if len(args) != len(s.params) {
		return nil, fmt.Errorf("the statement has %d parameters and got %d arguments: %s", len(s.params), len(args), s.text)
	}
	if err := e.builder.Build(e.types, &pgconn.StatementDescription{ParamOIDs: s.params}, args); err != nil {
		return nil, err
	}
	size := 0
	for _, v := range e.builder.ParamValues {
		size += len(v)
	}
	st := &step{statement: s, values: make([][]byte, len(args)), valueFormats: slices.Clone(e.builder.ParamFormats)}
	all := make([]byte, 0, size)
	for i, v := range e.builder.ParamValues {
		if v != nil { // which is NULL
			all = append(all, v...)
			st.values[i] = all[len(all)-len(v):]
		}
	}
	return st, nil
}

// survive turns a panic in a caller's code into an error. database/sql would close the session for good.
func survive(err *error) {
	if v := recover(); v != nil {
		*err = fmt.Errorf("panic: %v\n%s", v, debug.Stack())
	}
}

// withoutOptions takes pgx's options off the arguments, and has one such as pgx.NamedArgs rewrite the statement.
func withoutOptions(ctx context.Context, text string, args []any) (string, []any, error) {
	for ; len(args) > 0; args = args[1:] {
		switch option := args[0].(type) {
		case pgx.QueryExecMode, pgx.QueryResultFormats, pgx.QueryResultFormatsByOID:
		case pgx.QueryRewriter:
			return option.RewriteQuery(ctx, nil, text, args[1:])
		default:
			return text, args, nil
		}
	}
	return text, args, nil
}

func valuesOf(named []driver.NamedValue) []any {
	args := make([]any, len(named))
	for i, a := range named {
		args[i] = a.Value
	}
	return args
}

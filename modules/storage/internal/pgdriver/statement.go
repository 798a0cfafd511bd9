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
	statementKey
	// name is what it is prepared as, on connections whose session is their own.
	name string
	// paramOIDs are types, and formats say how columns are asked for. Both are nil for built-in statements, which use text.
	paramOIDs     []uint32
	resultFormats []int16
	kind          statementKind
	// missScore rises when it changes another number of rows than one, and falls slowly when it changes one.
	missScore atomic.Int32
}

// statementKey tells statements apart: the same text means other tables in another schema.
type statementKey struct{ schema, text string }

var statementCounter atomic.Int64

func newStatement(k statementKey) *statement {
	return &statement{statementKey: k, name: "holon_" + strconv.FormatInt(statementCounter.Add(1), 10), kind: classify(k.text)}
}

// unpreparedStep returns a run of SQL that is not kept on the server.
func unpreparedStep(text string) *step {
	return &step{statement: &statement{statementKey: statementKey{text: text}}}
}

// statementKind is what the first word of a statement tells.
type statementKind int

const (
	kindOther statementKind = iota
	kindSelect
	// kindModifyingSelect is a query with a word in it that changes rows, as in a WITH.
	kindModifyingSelect
	kindModify
	kindBegin
)

var kindByKeyword = map[string]statementKind{
	"SELECT": kindSelect, "WITH": kindSelect, "INSERT": kindModify, "UPDATE": kindModify, "DELETE": kindModify, "BEGIN": kindBegin, "START": kindBegin,
}

func classify(text string) (k statementKind) {
	for _, token := range sqlscan.Tokens(text) {
		if k == kindOther { // the first token
			if k = kindByKeyword[strings.ToUpper(token)]; k != kindSelect {
				break
			}
		} else if sqlscan.IsOneOf(token, "INSERT", "UPDATE", "DELETE", "MERGE") {
			return kindModifyingSelect
		}
	}
	return k
}

func builtInStatement(text string) *statement { return newStatement(statementKey{text: text}) }

func (s *statement) setDescription(d *pgconn.StatementDescription) {
	s.paramOIDs, s.resultFormats = d.ParamOIDs, make([]int16, len(d.Fields))
	for i, f := range d.Fields {
		s.resultFormats[i] = resultFormat(f.DataTypeOID)
	}
}

// A statement is guessed to change one row until about one in ten of its runs has not.
const missWeight, maxMissScore = 8, 32

func (s *statement) maySpeculate() bool { return s.missScore.Load() < maxMissScore }

// recordRowCount notes how many rows a run has changed. Two that do so at once may lose a count.
func (s *statement) recordRowCount(rows int64) {
	if n := s.missScore.Load(); rows != 1 {
		s.missScore.Store(min(n+missWeight, 2*maxMissScore))
	} else if n > 0 {
		s.missScore.Store(n - 1)
	}
}

// maxStatements bounds what a program leaves on the server that writes values into its SQL.
const maxStatements = 2048

// statementCache are those that the server has described.
type statementCache struct {
	mu    sync.RWMutex
	byKey map[statementKey]*statement
}

func (c *statementCache) get(k statementKey) *statement {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.byKey[k]
}

// add reports whether there was room.
func (c *statementCache) add(s *statement) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byKey == nil {
		c.byKey = make(map[statementKey]*statement)
	}
	c.byKey[s.statementKey] = s
	return len(c.byKey) <= maxStatements
}

func (c *statementCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byKey = nil
}

// encoder turns arguments into what the server reads. It is for one goroutine.
type encoder struct {
	types   *pgtype.Map
	builder pgx.ExtendedQueryBuilder
}

// bind returns a run of a statement. It keeps nothing of the arguments, which their owner may change before the step is sent.
func (e *encoder) bind(s *statement, args []any) (_ *step, err error) {
	defer recoverAsError(&err)
	if len(args) != len(s.paramOIDs) {
		return nil, fmt.Errorf("the statement has %d parameters and got %d arguments: %s", len(s.paramOIDs), len(args), s.text)
	}
	if err := e.builder.Build(e.types, &pgconn.StatementDescription{ParamOIDs: s.paramOIDs}, args); err != nil {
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

// recoverAsError turns a panic in a caller's code into an error. database/sql would close the session for good.
func recoverAsError(err *error) {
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

func argValues(named []driver.NamedValue) []any {
	args := make([]any, len(named))
	for i, a := range named {
		args[i] = a.Value
	}
	return args
}

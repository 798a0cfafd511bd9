package pgdriver

import (
	"cmp"
	"context"
	"database/sql/driver"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"holon/modules/runtime/db/sqlscan"
)

// statement is an SQL text with the server's description of its parameters and columns. All sessions of a pool share it.
type statement struct {
	statementKey
	// name is the name of the prepared statement on the server. Behind a pooler, see pooledStatements.
	name string
	// paramOIDs are the parameter types, and resultFormats select text or binary for each column. Both are nil for built-in
	// statements, which use text.
	paramOIDs     []uint32
	resultFormats []int16
	kind          statementKind
	// isOwn is true if the text ends in OwnStatementSuffix.
	isOwn bool
	// series is the first line of a text that begins with SeriesPrefix, and otherwise empty.
	series string
	// textEffects and catalog hold the effects of a module's statement. catalog is nil for all other statements.
	textEffects effects
	catalog     *catalogFacts
	batcher     readBatcher
}

// statementKey identifies a statement. It includes the schema, because the same text refers to different tables in each schema. It
// includes the planner's setting, because a prepared statement keeps its plan.
type statementKey struct {
	schema, text string
	allowSeqScan bool
}

// SeriesPrefix begins a comment on the first line of a large statement whose text changes now and then. The statement replaces the earlier
// one with the same first line, in the cache and on the server, where each plan takes megabytes.
const SeriesPrefix = "-- holon, for all modules: "

// statementCounter makes the names of prepared statements unique.
var statementCounter atomic.Int64

func newStatement(k statementKey) *statement {
	name := "holon_" + strconv.FormatInt(statementCounter.Add(1), 10)
	s := &statement{statementKey: k, name: name, kind: classifyStatement(k.text), isOwn: strings.HasSuffix(k.text, OwnStatementSuffix)}
	if strings.HasPrefix(k.text, SeriesPrefix) {
		s.series, _, _ = strings.Cut(k.text, "\n")
	}
	return s
}

// effectsWith returns all effects of a module's statement. An argument counts too, because it may name the setting for set_config.
func (s *statement) effectsWith(args []any) effects {
	e := s.textEffects | effects(s.catalog.effects.Load())
	for _, arg := range args {
		if name, ok := arg.(string); ok && s.textEffects&changesState != 0 {
			e |= effectsByWord[name]
		}
	}
	return e
}

// isRepeatableQuery reports whether s is a module's query that can run a second time unnoticed. A view or a function could hide
// a side effect.
func (s *statement) isRepeatableQuery() bool {
	if s.kind != kindSelect || s.catalog == nil {
		return false
	}
	return s.textEffects&changesState == 0 && s.catalog.effects.Load() == 0
}

func (s *statement) endsTransaction() bool { return s == commitCommand || s == rollbackCommand }

// newStep makes one of the driver's own statements ready to send, with its arguments as text.
func newStep(s *statement, args ...string) *pipelineStep {
	st := &pipelineStep{statement: s}
	for _, arg := range args {
		st.values = append(st.values, []byte(arg))
	}
	return st
}

// newUnpreparedStep makes SQL ready to send once, without the server keeping it as a prepared statement.
func newUnpreparedStep(text string) *pipelineStep {
	return &pipelineStep{statement: &statement{statementKey: statementKey{text: text}}}
}

// statementKind classifies a statement, mainly by its first keyword.
type statementKind int

const (
	kindOther statementKind = iota
	kindSelect
	// kindModifyingSelect is a query that contains a keyword which changes rows, such as a WITH with a DELETE.
	kindModifyingSelect
	kindModify
	kindBegin
)

var kindByKeyword = map[string]statementKind{
	"SELECT": kindSelect, "WITH": kindSelect, "VALUES": kindSelect, "TABLE": kindSelect, "(": kindSelect,
	"INSERT": kindModify, "UPDATE": kindModify, "DELETE": kindModify, "MERGE": kindModify, "BEGIN": kindBegin, "START": kindBegin,
}

func classifyStatement(text string) (k statementKind) {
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

// newInternalStatement declares a statement that the driver itself sends, such as COMMIT. The driver neither requests its types from the
// server nor caches it.
func newInternalStatement(text string) *statement { return newStatement(statementKey{text: text}) }

func (s *statement) setDescription(d *pgconn.StatementDescription) {
	s.paramOIDs, s.resultFormats = d.ParamOIDs, make([]int16, len(d.Fields))
	for i, f := range d.Fields {
		s.resultFormats[i] = resultFormat(f.DataTypeOID)
	}
}

// maxStatements limits the statement cache, and the prepared statements of each connection. Without it, a program that writes values
// into its SQL would leave ever more prepared statements on the server.
const maxStatements = 2048

// statementCache holds statements with their parameter and column types, so that the server is queried for the types only once.
type statementCache struct {
	mu    sync.RWMutex
	byKey map[statementKey]*statement
	// catalog has a schema and the fields of sqlNames as its key.
	catalog map[[3]string]*catalogFacts
}

func (c *statementCache) get(k statementKey) *statement {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.byKey[k]
}

// add stores s if it has a name, and first empties a cache that is full. With withEffects, it sets the effects of s.
func (c *statementCache) add(s *statement, withEffects bool) {
	textEffects, names := scanEffects(s.text)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byKey == nil || max(len(c.byKey), len(c.catalog)) >= maxStatements {
		c.byKey = make(map[statementKey]*statement)
		c.catalog = make(map[[3]string]*catalogFacts)
	}
	if s.series != "" {
		maps.DeleteFunc(c.byKey, func(_ statementKey, old *statement) bool { return old.series == s.series })
	}
	if s.name != "" {
		c.byKey[s.statementKey] = s
	}
	if withEffects {
		key := [3]string{s.schema, names.all, names.called}
		c.catalog[key] = cmp.Or(c.catalog[key], &catalogFacts{names: names})
		s.textEffects = textEffects
		s.catalog = c.catalog[key]
	}
}

func (c *statementCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byKey = nil
}

// argumentEncoder converts arguments to PostgreSQL's wire format. It is not safe for concurrent use.
type argumentEncoder struct {
	types   *pgtype.Map
	builder pgx.ExtendedQueryBuilder
}

// bind encodes args for one execution of s. It copies the encoded arguments, because the caller may change them before the statement
// is sent.
func (e *argumentEncoder) bind(s *statement, args []any) (_ *pipelineStep, err error) {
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
	st := &pipelineStep{statement: s, values: make([][]byte, len(args)), valueFormats: slices.Clone(e.builder.ParamFormats)}
	all := make([]byte, 0, size)
	for i, v := range e.builder.ParamValues {
		if v != nil { // nil means NULL
			all = append(all, v...)
			st.values[i] = all[len(all)-len(v):]
		}
	}
	return st, nil
}

// recoverAsError turns a panic in the caller's code, such as a driver.Valuer, into an error. After a panic, database/sql would close
// the session permanently.
func recoverAsError(err *error) {
	if v := recover(); v != nil {
		*err = fmt.Errorf("panic: %v\n%s", v, debug.Stack())
	}
}

// stripPgxOptions removes pgx's options from the start of args. An option such as pgx.NamedArgs also rewrites the statement.
func stripPgxOptions(ctx context.Context, text string, args []any) (string, []any, error) {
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

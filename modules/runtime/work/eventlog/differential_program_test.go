package eventlog_test

import (
	"database/sql"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// sqlProgram has a list of units for each caller. Its steps and the owners of its rows are numbered from 1.
type sqlProgram struct {
	theme         sqlTheme
	callers       [][]*sqlStep
	owners, steps int
}

type stepKind string

const (
	// The generator turns stepStatement into one of the four kinds after it.
	stepStatement stepKind = "statement"
	stepExec      stepKind = "Exec"
	stepCount     stepKind = "RowsAffected"
	stepQuery     stepKind = "Query"
	stepExecOne   stepKind = "ExecOne"

	// stepLocked is a transaction from BeginTx that adds to a total of all callers. Its query takes the lock that guards the total.
	stepLocked stepKind = "add under the lock"

	// The body of these steps is a transaction, which may be nested.
	stepTransact  stepKind = "Transact"
	stepBeginTx   stepKind = "BeginTx"
	stepSavepoint stepKind = "SAVEPOINT"
	stepHandler   stepKind = "handler"

	// The body of these steps is a list of units. stepPool uses the pool while the caller holds a Conn.
	stepBurst stepKind = "burst"
	stepConn  stepKind = "Conn"
	stepPool  stepKind = "on the pool"
)

// sqlStep is a statement, or a block of other steps.
type sqlStep struct {
	// Steps are numbered in the order of the program's text. lastNumber is the highest number within a block.
	number, lastNumber int
	kind               stepKind
	parent             *sqlStep

	query string
	args  []any
	// prepared makes the step prepare its statement before it runs it.
	prepared bool
	// outsideRoute is set if the statement runs outside the transaction of its function.
	outsideRoute outsideRoute
	// refusal is set if holon refuses the statement on purpose. The plain driver then skips the statement, and reports this error.
	refusal error

	body    []*sqlStep
	options sql.TxOptions
	// result is what the function of a transaction returns after its last step.
	result error

	// If a step fails, its function returns the error, unless one of these fields is set. abandonOnError makes all enclosing functions
	// return the error too.
	ignoreError, abandonOnError bool
	replaceError                error
}

var (
	errDeclined        = errors.New("declined")
	errNotOneRow       = errors.New("not one row")
	errRefusedByHolon  = errors.New("refused")
	errRefusedByPooler = errors.New("refused behind a pooler")
	foreignErrors      = []error{io.EOF, io.ErrUnexpectedEOF, &url.Error{Op: "parse", URL: "::", Err: errors.New("missing protocol scheme")}}
)

var isolationLevels = []sql.IsolationLevel{sql.LevelDefault, sql.LevelReadCommitted, sql.LevelRepeatableRead, sql.LevelSerializable}

type programGenerator struct {
	sqlProgram
	random *rand.Rand
	// fewErrors keeps most transactions from failing, because a failure breaks up a batch.
	fewErrors bool
	// lock is the statement of each stepLocked.
	lock string
}

// stepScope describes the place for which a step is generated.
type stepScope struct {
	parent *sqlStep
	// depth counts the enclosing transactions and savepoints.
	owner, depth int
	// inSQLTx is true if statements run on a sql.Tx, and not in the transaction of their context.
	inSQLTx, onConn, readOnly bool
	// onlyWrites is true in a transaction that reads no rows, whose statements holon may send late.
	onlyWrites bool
}

// generateProgram returns a program with one caller for an odd seed, and with eight callers for an even seed.
func generateProgram(theme sqlTheme, seed uint64) *sqlProgram {
	g := &programGenerator{random: rand.New(rand.NewPCG(seed, uint64(crc32.ChecksumIEEE([]byte(theme.name))))), fewErrors: seed%3 == 1}
	callers, steps := 1, 80
	if seed%2 == 0 {
		callers, steps = 8, 20*max(theme.lengthFactor, 1)
	}
	g.theme, g.callers, g.owners = theme, make([][]*sqlStep, callers), callers
	if len(theme.locks) > 0 {
		g.lock = theme.locks[seed/2%uint64(len(theme.locks))]
	}
	for i := range g.callers {
		for end := g.steps + steps; g.steps < end; {
			g.callers[i] = append(g.callers[i], g.generate(pickFrom(g, theme.units), stepScope{owner: i + 1})...)
		}
	}
	return &g.sqlProgram
}

func pickFrom[T any](g *programGenerator, choices []T) T { return choices[g.random.IntN(len(choices))] }

func (g *programGenerator) oneIn(n int) bool { return g.random.IntN(n) == 0 }

func (g *programGenerator) ownError() error {
	if g.theme.foreignErrors {
		return pickFrom(g, foreignErrors)
	}
	return errDeclined
}

func (g *programGenerator) newStep(kind stepKind, scope stepScope) *sqlStep {
	g.steps++
	s := &sqlStep{number: g.steps, kind: kind, parent: scope.parent}
	switch {
	case scope.depth == 0:
	case g.oneIn(4), kind != stepStatement && g.oneIn(2):
		s.ignoreError = true
	case g.oneIn(3):
		s.replaceError = g.ownError()
	}
	return s
}

func (g *programGenerator) generate(kind stepKind, scope stepScope) []*sqlStep {
	if kind == stepStatement {
		return g.randomStatements(scope)
	}
	s := g.newStep(kind, scope)
	scope.parent = s
	switch kind {
	case stepBurst:
		for i := range max(4, 16/len(g.callers)) {
			if i == 0 || !g.theme.burstsShareRows {
				g.owners++
			}
			s.body = append(s.body, g.generate(stepHandler, stepScope{parent: s, owner: g.owners})...)
		}
	case stepLocked:
		s.query = g.lock
		s.outsideRoute = g.theme.outsideRoute
		s.options.Isolation = pickFrom(g, isolationLevels)
	case stepConn:
		g.fillConn(s, scope)
	case stepPool:
		scope.onConn = false
		s.body = g.probe(scope)
	default:
		g.fillTransaction(s, scope)
	}
	s.lastNumber = g.steps
	return []*sqlStep{s}
}

func (g *programGenerator) fillConn(s *sqlStep, scope stepScope) {
	kinds := []stepKind{stepStatement, stepStatement, stepStatement, stepBeginTx, stepPool}
	if len(g.callers) == 1 && !scope.onConn { // many callers that each wait for a second Conn would deadlock
		kinds = append(kinds, stepConn)
	}
	scope.onConn = true
	s.body = g.probe(scope)
	if g.theme.connIsRefused {
		s.body[0].refusal = errRefusedByPooler
		return
	}
	for range 3 + g.random.IntN(5) {
		s.body = append(s.body, g.generate(pickFrom(g, kinds), scope)...)
	}
}

func (g *programGenerator) fillTransaction(s *sqlStep, scope stepScope) {
	if scope.depth == 0 {
		s.options = g.txOptions(s.kind)
		scope.readOnly, scope.onlyWrites = s.options.ReadOnly, g.oneIn(3)
	}
	scope.depth++
	scope.inSQLTx = scope.inSQLTx || s.kind == stepBeginTx
	hasProbes := len(g.theme.probes) > 0 && !scope.onlyWrites
	if hasProbes && g.oneIn(2) {
		s.body = g.probe(scope)
	}
	for range 1 + g.random.IntN(4) {
		kind := stepStatement
		if scope.depth < 3 && g.oneIn(7) {
			kind = stepSavepoint
			if !scope.inSQLTx {
				kind = pickFrom(g, []stepKind{stepSavepoint, stepTransact, stepTransact, stepBeginTx})
			}
		}
		s.body = append(s.body, g.generate(kind, scope)...)
	}
	if hasProbes && g.oneIn(2) {
		s.body = append(s.body, g.probe(scope)...)
	}
	if (!g.fewErrors || s.ignoreError) && g.oneIn(5) {
		s.result = g.ownError()
	}
}

func (g *programGenerator) txOptions(kind stepKind) sql.TxOptions {
	level := pickFrom(g, isolationLevels)
	switch {
	case g.theme.txOptions && kind == stepBeginTx:
		return sql.TxOptions{Isolation: level, ReadOnly: g.oneIn(3)}
	case g.theme.txOptions && kind == stepTransact && transactAtFunc != nil:
		return sql.TxOptions{Isolation: level}
	}
	return sql.TxOptions{}
}

func (g *programGenerator) probe(scope stepScope) []*sqlStep {
	if len(g.theme.probes) == 0 {
		return g.statements(accountQueries[0], scope)
	}
	return g.statements(pickFrom(g, g.theme.probes), scope)
}

func (g *programGenerator) randomStatements(scope stepScope) []*sqlStep {
	if g.theme.refusals && g.oneIn(3+8*scope.depth) {
		return g.refusedStatement(scope)
	}
	if len(g.theme.outside) > 0 && scope.depth > 0 && g.oneIn(3) {
		scope.onlyWrites = false
		steps := g.statements(pickFrom(g, g.theme.outside), scope)
		steps[0].outsideRoute = g.theme.outsideRoute
		return steps
	}
	if special := g.themeStatements(scope); len(special) > 0 && !g.oneIn(3) {
		return g.statements(pickFrom(g, special), scope)
	}
	if !scope.onlyWrites && g.oneIn(3) {
		return g.statements(pickFrom(g, accountQueries), scope)
	}
	writes := accountWrites
	if !g.fewErrors && g.oneIn(3) {
		writes = riskyWrites
	}
	steps := g.statements(pickFrom(g, writes), scope)
	inFunction := scope.depth > 0 && !scope.inSQLTx && scope.parent.kind != stepSavepoint
	if g.theme.execOne && inFunction && g.oneIn(3) && execOneFunc != nil {
		steps[0].kind, steps[0].prepared = stepExecOne, false
	}
	return steps
}

// themeStatements returns the statements of the theme that are allowed in a scope.
func (g *programGenerator) themeStatements(scope stepScope) []string {
	allowed := slices.Concat(g.theme.anywhere, g.theme.probes)
	if scope.depth > 0 {
		// A caller that holds a Conn could wait for its own lock.
		for _, statement := range g.theme.inTransaction {
			if !scope.onConn || !strings.Contains(statement, "pg_advisory_xact_lock") {
				allowed = append(allowed, statement)
			}
		}
	}
	inPooledTransaction := scope.depth > 0 && !scope.onConn && !scope.readOnly
	inRealSession := scope.depth == 0 && scope.onConn && !g.theme.onSQLite
	if inPooledTransaction || inRealSession {
		allowed = append(allowed, g.theme.sessionState...)
	}
	return allowed
}

// refusedStatement returns BEGIN or COMMIT, or outside a transaction a statement that sets session state.
func (g *programGenerator) refusedStatement(scope stepScope) []*sqlStep {
	choices := []string{"BEGIN", "COMMIT"}
	if scope.depth == 0 {
		choices = append(choices, g.theme.sessionState...)
	}
	first, _, _ := strings.Cut(pickFrom(g, choices), " ;; ")
	steps := g.statements(first, scope)
	steps[0].refusal, steps[0].abandonOnError = errRefusedByHolon, true
	return steps
}

// statements turns an entry of a theme into steps.
func (g *programGenerator) statements(entry string, scope stepScope) (steps []*sqlStep) {
	for text := range strings.SplitSeq(entry, " ;; ") {
		s := g.newStep(stepStatement, scope)
		s.query, s.prepared = strings.ReplaceAll(text, "{owner}", strconv.Itoa(scope.owner)), g.oneIn(8)
		s.bind(":owner", scope.owner)
		s.bind(":id", 1+g.random.IntN(3))
		s.bind(":amount", g.random.IntN(150))
		verb, _, _ := strings.Cut(text, " ")
		switch {
		case verb == "SELECT" || strings.Contains(text, "RETURNING"):
			s.kind = stepQuery
			if scope.onlyWrites {
				s.kind = stepExec
			}
		case slices.Contains([]string{"INSERT", "UPDATE", "DELETE"}, verb) && !scope.onlyWrites && !g.oneIn(3):
			s.kind = stepCount
		default:
			s.kind = stepExec
		}
		if g.theme.onSQLite && scope.readOnly && verb != "SELECT" {
			s.refusal = errRefusedByHolon
		}
		// After RAISE(ROLLBACK), the plain driver would commit each further statement by itself.
		s.abandonOnError = s.refusal != nil || text == insertPayment
		steps = append(steps, s)
	}
	return steps
}

func (s *sqlStep) bind(name string, value int) {
	if strings.Contains(s.query, name) {
		s.args = append(s.args, value)
		s.query = strings.ReplaceAll(s.query, name, fmt.Sprint("$", len(s.args)))
	}
}

func (s *sqlStep) String() string {
	text := strings.TrimSpace(fmt.Sprintf("#%d %s %s", s.number, s.kind, s.query))
	if len(s.args) > 0 {
		text += fmt.Sprint(" ", s.args)
	}
	if s.outsideRoute != "" {
		text += ", outside through " + string(s.outsideRoute)
	}
	if s.prepared {
		text += ", prepared"
	}
	if s.options != (sql.TxOptions{}) {
		text += fmt.Sprintf(" %+v", s.options)
	}
	switch {
	case s.refusal != nil:
		text += ", must be refused"
	case s.abandonOnError:
	case s.ignoreError:
		text += ", on error continue"
	case s.replaceError != nil:
		text += fmt.Sprintf(", on error return %q", s.replaceError)
	}
	return text
}

func (p *sqlProgram) String() string {
	var out strings.Builder
	for i, units := range p.callers {
		fmt.Fprintln(&out, "caller", i+1)
		printSteps(&out, units, "  ")
	}
	return out.String()
}

func printSteps(out io.Writer, steps []*sqlStep, indent string) {
	for _, s := range steps {
		fmt.Fprintf(out, "%s%s\n", indent, s)
		printSteps(out, s.body, indent+"  ")
		if s.result != nil {
			fmt.Fprintf(out, "%s  return %q\n", indent, s.result)
		}
	}
}

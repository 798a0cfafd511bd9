package eventlog_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"modernc.org/sqlite"

	"holon/transport/status"
)

// observation is what the program saw of one step.
type observation struct {
	step  *sqlStep
	value string
	err   error
}

// unitResult is the result of a statement or transaction that is not part of another transaction.
type unitResult struct {
	// runs has an entry for each time that the function of a transaction ran.
	runs    []*functionRun
	outcome observation
}

// functionRun is one run of a transaction's function, including its nested transactions.
type functionRun struct {
	backend sqlBackend
	seen    []observation
	// abandoned makes every function return at once.
	abandoned bool
}

// programRun is one run of a program on one backend.
type programRun struct {
	backend sqlBackend
	// units is indexed by the number of the step, and finalRows like the theme's finalQueries.
	units     []unitResult
	finalRows [][]string
	// lockHolder is the stepLocked that was last granted the lock.
	lockHolder atomic.Pointer[sqlStep]
}

func runProgram(t *testing.T, backend sqlBackend, p *sqlProgram, concurrently bool) *programRun {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	resetTables(t, backend.plainDB(), p)
	r := &programRun{backend: backend, units: make([]unitResult, p.steps+1)}
	var callers sync.WaitGroup
	for _, units := range p.callers {
		callers.Go(func() { r.runUnits(ctx, nil, units) })
		if !concurrently {
			callers.Wait()
		}
	}
	callers.Wait()
	for _, query := range p.theme.finalQueries {
		rows, err := formatRows(backend.plainDB().QueryContext(t.Context(), query))
		require.NoError(t, err)
		r.finalRows = append(r.finalRows, rows)
	}
	return r
}

func resetTables(t *testing.T, db *sql.DB, p *sqlProgram) {
	var script strings.Builder
	for _, table := range p.theme.tables {
		fmt.Fprintf(&script, "DELETE FROM %s;", table)
	}
	var rows []string
	for owner := 1; owner <= p.owners; owner++ {
		rows = append(rows, fmt.Sprintf("(%d, 1, 100), (%[1]d, 2, 50)", owner))
	}
	_, err := db.ExecContext(t.Context(), script.String()+"INSERT INTO accounts (owner, id, balance) VALUES "+strings.Join(rows, ", "))
	require.NoError(t, err)
}

// runUnits runs units on conn, or on the pool if conn is nil.
func (r *programRun) runUnits(ctx context.Context, conn sqlQuerier, units []*sqlStep) {
	for _, s := range units {
		outcome := &r.units[s.number].outcome
		outcome.step = s
		switch s.kind {
		case stepBurst:
			r.runBurst(ctx, s.body)
		case stepLocked:
			outcome.value, outcome.err = r.runLocked(ctx, s)
		case stepPool:
			r.runUnits(ctx, nil, s.body)
		case stepConn:
			outcome.err = r.backend.withConn(ctx, func(conn sqlQuerier) error {
				r.runUnits(ctx, conn, s.body)
				return nil
			})
		default:
			run := func(q sqlQuerier) (err error) {
				outcome.value, err = runStep(ctx, r.backend, q, s, r.functionOf(s))
				return err
			}
			// In all other cases, holon must deal with a conflict itself.
			callerRetries := s.kind == stepBeginTx || conn != nil || r.backend.isPlain()
			for again := true; again; again = callerRetries && isConflict(outcome.err) {
				if conn != nil {
					outcome.err = run(conn)
				} else {
					outcome.err = r.backend.withPool(ctx, run)
				}
			}
		}
	}
}

func (r *programRun) runBurst(ctx context.Context, handlers []*sqlStep) {
	functions := make([]txFunc, len(handlers))
	for i, s := range handlers {
		functions[i] = r.functionOf(s)
	}
	for i, err := range r.backend.deliver(ctx, functions) {
		r.units[handlers[i].number].outcome = observation{step: handlers[i], err: err}
	}
}

// functionOf returns the function of an outermost transaction, which records each of its runs.
func (r *programRun) functionOf(s *sqlStep) txFunc {
	return func(ctx context.Context, q sqlQuerier) error {
		unit, run := &r.units[s.number], &functionRun{backend: r.backend}
		unit.runs = append(unit.runs, run)
		return run.runBody(ctx, q, s)
	}
}

func (f *functionRun) runBody(ctx context.Context, q sqlQuerier, block *sqlStep) error {
	for _, s := range block.body {
		value, err := runStep(ctx, f.backend, q, s, func(ctx context.Context, q sqlQuerier) error { return f.runBody(ctx, q, s) })
		if isConflict(err) {
			return err
		}
		f.seen = append(f.seen, observation{s, value, err})
		switch {
		case err == nil:
		case f.abandoned || s.abandonOnError:
			f.abandoned = true
			return err
		case s.kind == stepExecOne && f.backend.isPlain(): // holon must reach the same outcome, whatever the function does next
			return err
		case !s.ignoreError:
			return cmp.Or(s.replaceError, err)
		}
	}
	return block.result
}

// runStep runs a statement, or a transaction with the function body.
func runStep(ctx context.Context, backend sqlBackend, q sqlQuerier, s *sqlStep, body txFunc) (value string, err error) {
	if s.outsideRoute != "" {
		ctx, q = s.outsideRoute.open(backend)
	}
	switch {
	case s.refusal != nil && backend.isPlain():
		return "", s.refusal
	case s.kind == stepTransact:
		return "", backend.transact(ctx, q, s.options.Isolation, body)
	case s.kind == stepBeginTx:
		return "", runInSQLTx(ctx, q, s.options, body)
	case s.kind == stepSavepoint:
		return "", runInSavepoint(ctx, q, fmt.Sprint("point", s.number%2), body)
	case s.kind == stepExecOne:
		return "", backend.execOne(ctx, q, s.query, s.args)
	case s.prepared:
		return runPrepared(ctx, q, s)
	case s.kind == stepQuery:
		rows, err := formatRows(q.QueryContext(ctx, s.query, s.args...))
		return fmt.Sprint(rows), err
	}
	return s.formatResult(q.ExecContext(ctx, s.query, s.args...))
}

func runPrepared(ctx context.Context, q sqlQuerier, s *sqlStep) (string, error) {
	statement, err := q.PrepareContext(ctx, s.query)
	if err != nil {
		return "", err
	}
	defer statement.Close()
	if s.kind == stepQuery {
		rows, err := formatRows(statement.QueryContext(ctx, s.args...))
		return fmt.Sprint(rows), err
	}
	return s.formatResult(statement.ExecContext(ctx, s.args...))
}

func (s *sqlStep) formatResult(result sql.Result, err error) (string, error) {
	if err != nil || s.kind == stepExec {
		return "", err
	}
	count, err := result.RowsAffected()
	return fmt.Sprint("count ", count), err
}

// formatRows returns the rows as sorted text.
func formatRows(rows *sql.Rows, err error) ([]string, error) {
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	values, pointers := make([]any, len(columns)), make([]any, len(columns))
	for i := range values {
		pointers[i] = &values[i]
	}
	var lines []string
	for rows.Next() {
		if err := rows.Scan(pointers...); err != nil {
			return nil, err
		}
		line := make([]string, len(values))
		for i, value := range values {
			line[i] = fmt.Sprintf("%#v", value)
		}
		lines = append(lines, "("+strings.Join(line, ", ")+")")
	}
	slices.Sort(lines)
	return lines, rows.Err()
}

func isConflict(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (e.Code == "40001" || e.Code == "40P01")
}

// classifyError returns what a caller can learn about an error through errors.Is and errors.As.
func classifyError(err error) string {
	var facts []string
	for _, own := range append([]error{errDeclined, errNotOneRow, errEventRejected}, foreignErrors...) {
		if errors.Is(err, own) {
			facts = append(facts, own.Error())
		}
	}
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		facts = append(facts, "SQLSTATE "+e.Code)
	}
	if e, ok := errors.AsType[*sqlite.Error](err); ok {
		facts = append(facts, fmt.Sprint("SQLite code ", e.Code()))
	}
	if status.CodeOf(err) == status.Unavailable {
		facts = append(facts, "unavailable")
	}
	return strings.Join(facts, ", ")
}

func (o observation) String() string {
	if o.err != nil {
		return fmt.Sprintf("error [%s] %v", classifyError(o.err), o.err)
	}
	return cmp.Or(o.value, "no error")
}

func (o observation) matches(want observation) bool {
	switch {
	case o.step != want.step || (o.err == nil) != (want.err == nil):
		return false
	case want.err == nil:
		return o.value == want.value
	case errors.Is(want.err, errRefusedByPooler):
		return strings.Contains(o.err.Error(), "pooler")
	case errors.Is(want.err, errRefusedByHolon), errors.Is(want.err, pgx.ErrTxCommitRollback):
		// These errors have no code. pgx returns the second for a commit after an ignored error.
		return status.CodeOf(o.err) != status.Unavailable
	}
	return classifyError(want.err) != "" && classifyError(o.err) == classifyError(want.err)
}

// compareResults returns the first difference of each caller. If the callers agree, it returns the differences of the final tables.
func compareResults(p *sqlProgram, want, got *programRun) (differences []string) {
	for _, units := range p.callers {
		if difference := compareUnits(p, units, want, got); difference != "" {
			differences = append(differences, difference)
		}
	}
	if len(differences) > 0 {
		return differences
	}
	for i, query := range p.theme.finalQueries {
		if wantRows, gotRows := want.finalRows[i], got.finalRows[i]; !slices.Equal(wantRows, gotRows) {
			differences = append(differences,
				fmt.Sprintf("at the end, %s\n  missing: %v\n  extra:   %v", query, subtractRows(wantRows, gotRows), subtractRows(gotRows, wantRows)))
		}
	}
	return differences
}

func subtractRows(rows, others []string) []string {
	rows = slices.Clone(rows)
	for _, row := range others {
		if i := slices.Index(rows, row); i >= 0 {
			rows = slices.Delete(rows, i, i+1)
		}
	}
	return rows
}

func compareUnits(p *sqlProgram, units []*sqlStep, want, got *programRun) string {
	for _, s := range units {
		wantUnit, gotUnit := want.units[s.number], got.units[s.number]
		var wantSeen []observation
		if n := len(wantUnit.runs); n > 0 {
			wantSeen = wantUnit.runs[n-1].seen
		}
		for i, run := range gotUnit.runs {
			if difference := compareRun(wantSeen, run.seen, i == len(gotUnit.runs)-1); difference != "" {
				return fmt.Sprintf("%s, run %d of %d: %s", s, i+1, len(gotUnit.runs), difference)
			}
		}
		if !gotUnit.outcome.matches(wantUnit.outcome) {
			return describeDifference(wantUnit.outcome, gotUnit.outcome)
		}
		if len(wantUnit.runs) > 0 && len(gotUnit.runs) == 0 {
			return fmt.Sprintf("%s: the function never ran: %s", s, gotUnit.outcome)
		}
		if p.theme.isConflictFree() && wantUnit.outcome.err == nil && len(gotUnit.runs) > 1 {
			return fmt.Sprintf("%s: the function ran %d times, without a failure or a conflict", s, len(gotUnit.runs))
		}
		if s.kind == stepBurst || s.kind == stepConn || s.kind == stepPool {
			if difference := compareUnits(p, s.body, want, got); difference != "" {
				return difference
			}
		}
	}
	return ""
}

// compareRun compares one run of a transaction's function. Every run must see true results, but only the last must be complete.
func compareRun(want, got []observation, isLast bool) string {
	want, got = withoutFailedExecOne(want, want), withoutFailedExecOne(got, want)
	for i, o := range got {
		switch {
		case i == len(want):
			return fmt.Sprintf("%s should not have run", o.step)
		case !o.matches(want[i]):
			return describeDifference(want[i], o)
		}
	}
	if isLast && len(got) < len(want) {
		return fmt.Sprintf("%s did not run, or had a conflict", want[len(got)].step)
	}
	return ""
}

// withoutFailedExecOne removes each ExecOne that failed in the reference run, and the remaining steps of its transaction. Only the
// outcome of that transaction is defined.
func withoutFailedExecOne(seen, reference []observation) []observation {
	seen = slices.Clone(seen)
	for _, r := range reference {
		if r.step.kind == stepExecOne && r.err != nil {
			seen = slices.DeleteFunc(seen, func(o observation) bool {
				return r.step.number <= o.step.number && o.step.number <= r.step.parent.lastNumber
			})
		}
	}
	return seen
}

func describeDifference(want, got observation) string {
	if got.step != want.step {
		return fmt.Sprintf("%s\n  want: %s\n  got:  %s, from %s", want.step, want, got, got.step)
	}
	return fmt.Sprintf("%s\n  want: %s\n  got:  %s", want.step, want, got)
}

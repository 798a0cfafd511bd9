package pgdriver

import (
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"
)

// maxPooledStatements limits how many statements one round trip prepares behind a pooler.
const maxPooledStatements = 16

// pooledStatements lists the statements that the current round trip has prepared behind a pooler. A pooler keeps the server session for
// a whole round trip, so a statement that occurs several times in it needs to be parsed only once. Other clients get the session
// afterwards, so the statement is closed after its last use. A statement's index in the list gives its name.
type pooledStatements []*statement

func pooledStatementName(index int) string { return "holon_pooled_" + strconv.Itoa(index) }

// sendIfRepeated queues the first of the steps if its statement occurs several times in the round trip, and reports whether it did.
//
// It leaves out a module's statement that returns columns. A pooler may keep its own copy of a prepared statement, and that copy would
// fail after a migration has changed the columns.
func (prepared *pooledStatements) sendIfRepeated(p *pgconn.Pipeline, steps []*pipelineStep) bool {
	st := steps[0]
	occursAgain := slices.ContainsFunc(steps[1:], func(later *pipelineStep) bool { return later.statement == st.statement })
	at := slices.Index(*prepared, st.statement)
	if at < 0 {
		if at = len(*prepared); !occursAgain || at == maxPooledStatements || len(st.resultFormats) > 0 && st.onRow == nil {
			return false
		}
		*prepared = append(*prepared, st.statement)
		p.SendDeallocate(pooledStatementName(at)) // in case a client has left the session after an error
		p.SendPrepare(pooledStatementName(at), st.text, st.paramOIDs)
	}
	if p.SendQueryPrepared(pooledStatementName(at), st.values, st.valueFormats, st.resultFormats); !occursAgain {
		p.SendDeallocate(pooledStatementName(at))
	}
	return true
}

// closeLeftovers closes the statements of a round trip that has failed, because the server has skipped the rest of it.
func (prepared *pooledStatements) closeLeftovers(p *pgconn.Pipeline) {
	for at := range *prepared {
		p.SendDeallocate(pooledStatementName(at))
	}
	*prepared = nil
}

package pgdriver

import (
	"strconv"

	"holon/modules/runtime/db/sqlscan"
)

// scanSwitch allows table scans for single statements of a transaction whose settings avoid them.
//
// The planner scans a small table even to find one row. Under SERIALIZABLE, that scan conflicts with every write to the table. So
// holon's own statements and those on small tables keep to the indexes. All others, such as reports, get the planner's own plan.
type scanSwitch struct {
	// wasUsed is true once the transaction has changed the setting. isUnknown follows a command that may have rolled that back.
	isOn, wasUsed, isUnknown bool
}

var setTableScans = newInternalStatement(`SELECT set_config('enable_seqscan', $1, true), set_config('jit', ($1::bool AND $2)::text, true)`)

// set returns the statement that changes the setting on c, if one is needed. It respects a caller's own choice.
func (s *scanSwitch) set(c *conn, on bool) []*pipelineStep {
	isSetAlready := on == s.isOn && !s.isUnknown
	callerHasChosen := c.state.effects&changesPlanner != 0
	if isSetAlready || callerHasChosen {
		return nil
	}
	*s = scanSwitch{isOn: on, wasUsed: true}
	return []*pipelineStep{newStep(setTableScans, strconv.FormatBool(on), c.jit)}
}

func (s *scanSwitch) forget() { s.isUnknown = s.wasUsed }

// mayHavePlan is false for the commands that no query may precede: it would fix the snapshot, or fail in an aborted transaction.
func mayHavePlan(text string) bool {
	return !sqlscan.IsOneOf(sqlscan.FirstToken(text), "SAVEPOINT", "RELEASE", "ROLLBACK", "COMMIT", "SET", "RESET", "LOCK")
}

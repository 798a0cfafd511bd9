package pgdriver

import "holon/modules/storage/internal/sqlscan"

// scanSwitch allows table scans for single statements of a transaction whose settings avoid them.
//
// The planner scans a small table even to find one row. Under SERIALIZABLE, that scan conflicts with every write to the table. So
// holon's own statements and those on small tables keep to the indexes. All others, such as reports, get the planner's own plan.
type scanSwitch uint8

const (
	scansUnchanged scanSwitch = iota
	scansAllowed
	scansAvoided
	// scansUnknown follows a command that may have rolled back to a savepoint.
	scansUnknown
)

var setTableScans = newInternalStatement(`SELECT set_config('enable_seqscan', $1, true), set_config('jit', $2, true)`)

// set returns the statement that changes the setting, if one is needed. jit is the server's own setting of that name.
func (s *scanSwitch) set(allow bool, jit string) []*pipelineStep {
	switch {
	case allow && *s != scansAllowed:
		*s = scansAllowed
		return []*pipelineStep{newStep(setTableScans, "on", jit)}
	case !allow && (*s == scansAllowed || *s == scansUnknown):
		*s = scansAvoided
		return []*pipelineStep{newStep(setTableScans, "off", "off")}
	}
	return nil
}

func (s *scanSwitch) forget() {
	if *s != scansUnchanged {
		*s = scansUnknown
	}
}

// mayHavePlan is false for the commands that no query may precede: it would fix the snapshot, or fail in an aborted transaction.
func mayHavePlan(text string) bool {
	return !sqlscan.IsOneOf(sqlscan.FirstToken(text), "SAVEPOINT", "RELEASE", "ROLLBACK", "COMMIT", "SET", "RESET", "LOCK")
}

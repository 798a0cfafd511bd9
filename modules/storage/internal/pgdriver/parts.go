package pgdriver

import (
	"context"
	"slices"
)

// Part is a series of delayed statements that can fail without failing its transaction. Nobody has seen their results, so the driver
// can send the other parts again without it.
type Part struct {
	steps []*pipelineStep
	// Failed is true if the part is left out of the transaction. The caller may set it until the part is sent.
	Failed bool
}

var (
	savepointBeforeParts = newInternalStatement("SAVEPOINT holon_parts")
	undoParts            = newInternalStatement("ROLLBACK TO holon_parts")
	releaseParts         = newInternalStatement("RELEASE holon_parts")
)

// sendParts sends parts in one round trip, and again without each part whose data the server rejects, or which misses the one row that
// it had to change. It returns the steps of the last round trip.
func sendParts(ctx context.Context, c *conn, parts []*Part) ([]*pipelineStep, error) {
	for first := savepointBeforeParts; ; first = undoParts {
		steps := []*pipelineStep{{statement: first}}
		for _, p := range parts {
			if !p.Failed {
				steps = append(steps, p.steps...)
			}
		}
		if !slices.ContainsFunc(steps, func(st *pipelineStep) bool { return st.errNotOneRow != nil }) { // else a wrong count needs the savepoint
			steps = append(steps, &pipelineStep{statement: releaseParts})
		}
		err := c.run(context.WithoutCancel(ctx), steps...) // ctx may belong to a later caller, whose deadline is not for these parts
		at := slices.IndexFunc(parts, func(p *Part) bool { return !p.Failed && slices.ContainsFunc(p.steps, (*pipelineStep).hasFailed) })
		if at < 0 || !steps[0].done || err != nil && !isRejectedData(err) {
			return steps, err
		}
		parts[at].Failed = true
	}
}

// isRejectedData reports whether a statement has failed for its own data. These SQLSTATE classes stand for too many rows, an invalid
// or oversized value, a violated constraint, and an error in a trigger or function. Other errors, such as conflicts and timeouts,
// concern the whole transaction.
func isRejectedData(err error) bool {
	code := errorCode(err)
	return code != "" && slices.Contains([]string{"21", "22", "54", "23", "44", "27", "2F", "38", "39", "P0"}, code[:2])
}

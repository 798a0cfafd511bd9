package pgdriver

import (
	"context"
	"slices"
	"strings"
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
)

// sendParts sends parts in one round trip, and again without each part whose data the server rejects. It returns the steps of the last
// round trip.
func sendParts(ctx context.Context, c *conn, parts []*Part) ([]*pipelineStep, error) {
	for first := savepointBeforeParts; ; first = undoParts {
		steps := []*pipelineStep{{statement: first}}
		for _, p := range parts {
			if !p.Failed {
				steps = append(steps, p.steps...)
			}
		}
		err := c.run(ctx, steps...)
		at := slices.IndexFunc(parts, func(p *Part) bool { return !p.Failed && len(p.steps) > 0 && !p.steps[len(p.steps)-1].done })
		if at < 0 || !steps[0].done || !isRejectedData(err) {
			return steps, err
		}
		parts[at].Failed = true
	}
}

// isRejectedData reports whether a statement has failed for its own data: an invalid value (SQLSTATE class 22), a violated constraint
// (23), or an exception that a trigger has raised (P0). Other errors, such as conflicts and timeouts, concern the whole transaction.
func isRejectedData(err error) bool {
	code := errorCode(err)
	return strings.HasPrefix(code, "22") || strings.HasPrefix(code, "23") || strings.HasPrefix(code, "P0")
}

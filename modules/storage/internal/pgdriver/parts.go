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

// BeginPart marks the start of a series of statements for [Session.EndPart].
func (s *Session) BeginPart() { s.tx.partIsUnsent = s.tx.beginSent && len(s.tx.delayed) == 0 }

// EndPart makes a [Part] of the statements since BeginPart. It returns nil if any of them was sent, or was given a guessed result.
func (s *Session) EndPart() *Part {
	t := &s.tx
	if !t.partIsUnsent || slices.ContainsFunc(t.delayed, func(st *pipelineStep) bool { return st.speculated }) {
		return nil
	}
	p := &Part{steps: t.delayed}
	t.parts, t.delayed = append(t.parts, p), nil
	return p
}

var (
	savepointBeforeParts = newInternalStatement("SAVEPOINT holon_parts")
	undoParts            = newInternalStatement("ROLLBACK TO holon_parts")
)

// sendParts sends the waiting parts in one round trip, and again without each part whose data the server rejects.
func (s *Session) sendParts(ctx context.Context) error {
	parts := s.tx.parts
	s.tx.parts = nil
	for first := savepointBeforeParts; ; first = undoParts {
		steps := []*pipelineStep{{statement: first}}
		for _, p := range parts {
			if !p.Failed {
				steps = append(steps, p.steps...)
			}
		}
		err := s.conn.run(ctx, steps...)
		at := slices.IndexFunc(parts, func(p *Part) bool { return !p.Failed && len(p.steps) > 0 && !p.steps[len(p.steps)-1].done })
		if at < 0 || !steps[0].done || !isRejectedData(err) {
			s.tx.fatalErr = err
			return s.updateAfterRoundTrip(ctx, steps, false, err)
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

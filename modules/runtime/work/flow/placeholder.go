package flow

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"
)

// Release 0.6 of holon stores the whole rowProgress of some runs as the result of one placeholder step. No function has that step, so
// release 0.5 has parked such a run instead of misreading it.
const (
	placeholderKind = "steps"
	placeholderName = "that need a later release of holon"
)

// unwrapPlaceholder replaces a placeholder by the progress that it holds.
func (row *rowData) unwrapPlaceholder() error {
	if len(row.Steps) == 0 || row.Steps[0].Kind != placeholderKind {
		return nil
	}
	hidden := row.Steps[0].Result
	row.rowProgress = rowProgress{}
	return json.Unmarshal(hidden, &row.rowProgress)
}

// isParkedByPlaceholder reports whether a run is parked only because release 0.5 could not read it.
func isParkedByPlaceholder(r *record) bool {
	if r.status != Parked || r.isParkedByRestore() {
		return false
	}
	hasMetPlaceholder := strings.Contains(r.problem, placeholderName) // as after an operator has resumed or canceled a parked run on 0.5
	return r.wasLeftActive || hasMetPlaceholder
}

// resumePlaceholderRuns resumes the runs for which isParkedByPlaceholder is true.
func resumePlaceholderRuns(ctx context.Context, s *Store) error {
	found, err := s.table.find(ctx, `status = 'parked' AND (data LIKE $1 OR problem LIKE $1)`, "%"+placeholderName+"%")
	for _, r := range found {
		f := s.flowOf(r)
		if f == nil || !isParkedByPlaceholder(r) {
			continue
		}
		err = cmp.Or(err, s.change(ctx, f.Name, r.key, func(_ context.Context, r *record) (bool, error) {
			if !isParkedByPlaceholder(r) {
				return false, nil
			}
			r.unpark(s.p.Now())
			return true, nil
		}))
	}
	return err
}

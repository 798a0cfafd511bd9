package archive

import (
	"context"
	"slices"
	"time"
)

// ExpiredGenerations returns the generations (full copies with their later changes) that precede g and may be deleted, oldest first.
// Every moment since the cutoff can still be restored without them. The argument all is the result of [ListGenerations].
//
// A generation has expired if both conditions hold:
//
//   - It has no changes after the cutoff.
//   - Newer generations that began before the cutoff have all its modules, apart from modules that have moved away.
func ExpiredGenerations(ctx context.Context, all []*Generation, g *Generation, cutoff time.Time) (expired []*Generation, err error) {
	successors := successorsByID(all)
	for _, old := range ancestors(all, g) {
		later := slices.DeleteFunc(successors[old.ID], func(successor *Generation) bool { return successor.Began.After(cutoff) })
		if len(later) == 0 || !laterGenerationsHaveAllModules(old, later) {
			continue
		}
		span, err := old.RestorableRange(ctx)
		if err != nil {
			return nil, err
		}
		if !span.Last.At.After(cutoff) {
			expired = append(expired, old)
		}
	}
	return expired, nil
}

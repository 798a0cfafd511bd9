package archive

import (
	"context"
	"slices"
	"time"
)

// Expired returns the ancestors of g that may be deleted, oldest first. all is the result of [List].
//
// An ancestor has expired if it has no instant after cutoff, and if successors that began before cutoff have all its remaining
// modules. So every moment since cutoff can still be restored.
func Expired(ctx context.Context, all []*Generation, g *Generation, cutoff time.Time) (expired []*Generation, err error) {
	successors := successorsByID(all)
	for _, old := range ancestors(all, g) {
		later := slices.DeleteFunc(successors[old.ID], func(successor *Generation) bool { return successor.Began.After(cutoff) })
		if len(later) == 0 || !coveredBy(old, later) {
			continue
		}
		span, err := old.Span(ctx)
		if err != nil {
			return nil, err
		}
		if !span.Last.At.After(cutoff) {
			expired = append(expired, old)
		}
	}
	return expired, nil
}

package archive

import (
	"context"
	"slices"
	"time"
)

// Expired returns the generations that the node which writes g may delete, oldest first. g follows each of them. None has an
// instant after cutoff, and generations from before cutoff have all their modules: so each moment since cutoff can still be
// restored. all is what List returned.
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

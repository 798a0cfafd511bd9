package timeline

import (
	"cmp"
	"slices"
	"time"

	"holon/cmd/internal/admin"
)

// maxPauseDivisor limits a pause on the time line to this fraction of the time in which any step ran.
const maxPauseDivisor = 8

// placeOnAxis sets From and To of each step. It shortens the pauses in which no step runs. Otherwise an attempt that comes a minute later
// would shrink the request to a dot.
func placeOnAxis(steps []admin.TimelineStep) {
	byStart := make([]*admin.TimelineStep, len(steps))
	for i := range steps {
		byStart[i] = &steps[i]
	}
	slices.SortFunc(byStart, func(a, b *admin.TimelineStep) int { return cmp.Compare(a.Start, b.Start) })
	_, busy := shortenPauses(byStart, 0)
	starts, length := shortenPauses(byStart, busy/maxPauseDivisor)
	for i, step := range byStart {
		step.From, step.To = float64(starts[i])/float64(max(length, 1)), float64(starts[i]+step.Took)/float64(max(length, 1))
	}
}

// shortenPauses returns when each step would start, and when the last would end, if no pause were longer than maxPause.
func shortenPauses(byStart []*admin.TimelineStep, maxPause time.Duration) (starts []time.Duration, end time.Duration) {
	var removed time.Duration
	for i, step := range byStart {
		if i == 0 {
			removed = step.Start
		}
		removed += max(step.Start-removed-end-maxPause, 0)
		starts = append(starts, step.Start-removed)
		end = max(end, step.Start-removed+step.Took)
	}
	return starts, end
}

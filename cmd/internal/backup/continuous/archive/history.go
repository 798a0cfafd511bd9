package archive

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"time"
)

// History is the backup of one node's data over time. It consists of a generation (a full copy plus later changes) that no other
// generation in the listing supersedes, and the earlier generations of the same data.
type History struct {
	// Generations are sorted newest first.
	Generations    []*Generation
	allGenerations []*Generation
	// successors holds newer backup generations of the same data that lie outside the address that the restore reads from. For
	// example, that address may be the folder of an old generation, or of a node's old name.
	successors []*Generation
	// unfinishedCopy is the address of a newer full copy that the node began but did not finish. It is empty if there is none.
	unfinishedCopy string
	// onlyModules holds the modules that the operator has selected. It is empty for all modules.
	onlyModules []string
	// lastUploadAt is the time of the newest changes that the node has backed up.
	lastUploadAt time.Time
}

// NewestGeneration returns the most recent generation (a full copy plus later changes) of this history.
func (h *History) NewestGeneration() *Generation { return h.Generations[0] }

// Histories returns the backups from which a restore can choose: one History for each node's data, sorted by node. If onlyModules is
// not empty, only the generations (full copies with their later changes) that have all those modules count.
//
// A history whose modules have all moved to other nodes is left out, with two exceptions:
//
//   - No history has modules left.
//   - The same node has an older history that still seems to have modules. That older history was abandoned.
//
// The error is an *UnreadableGenerationError if an unreadable generation may be the newest of its node.
func (c *Catalog) Histories(ctx context.Context, onlyModules []string) ([]*History, error) {
	for _, u := range c.Unreadable {
		if !slices.ContainsFunc(c.allGenerations, func(g *Generation) bool { return slices.Contains(g.Follows, u.ID) }) {
			return nil, u
		}
	}
	successors := successorsByID(c.allGenerations)
	candidates := slices.DeleteFunc(slices.Clone(c.Generations), func(g *Generation) bool { return !g.hasModules(onlyModules) })
	var live, allMoved []*History
	for _, g := range candidates {
		later := slices.DeleteFunc(slices.Clone(successors[g.ID]), func(successor *Generation) bool { return !slices.ContainsFunc(candidates, successor.hasSameID) })
		if isSuperseded(ctx, g, later, onlyModules) {
			continue
		}
		h := &History{allGenerations: c.allGenerations, onlyModules: onlyModules, Generations: []*Generation{g}}
		if isSuperseded(ctx, g, slices.Clone(successors[g.ID]), onlyModules) {
			h.successors = successors[g.ID]
		}
		for _, address := range c.Unfinished {
			if path.Base(path.Dir(address)) == g.ID.Node() && path.Base(address) > g.ID.Name() {
				h.unfinishedCopy = address
			}
		}
		for _, earlier := range slices.Backward(ancestors(c.allGenerations, g)) {
			if earlier.hasModules(onlyModules) {
				h.Generations = append(h.Generations, earlier)
			}
		}
		if h.lastUploadAt = lastUploadTime(ctx, h.ownAndLaterGenerations()[0]); h.allModulesMoved() {
			allMoved = append(allMoved, h)
		} else {
			live = append(live, h)
		}
	}
	live = append(live, slices.DeleteFunc(allMoved, func(h *History) bool {
		return len(live) > 0 && !slices.ContainsFunc(live, func(other *History) bool {
			return other.NewestGeneration().ID.Node() == h.NewestGeneration().ID.Node() && other.NewestGeneration().Began.Before(h.NewestGeneration().Began)
		})
	})...)
	slices.SortStableFunc(live, func(a, b *History) int {
		return strings.Compare(a.NewestGeneration().ID.Node(), b.NewestGeneration().ID.Node())
	})
	return live, ctx.Err()
}

// maxOverlap is how long a node may keep uploading changes to an old backup generation after the next generation has become
// restorable.
const maxOverlap = time.Minute

// isSuperseded reports whether newer backup generations replace the generation g. Any one of these conditions is enough:
//
//   - The same node has written one of the newer generations.
//   - The newer generations together have all modules of g.
//   - The operator has selected modules, so onlyModules is not empty.
//
// A newer generation does not count if it backs up a second copy of the data, as in a restore drill. There are two signs of a second
// copy:
//
//   - g still received changes long after the newer generation became restorable.
//   - The newer generation holds restored data, and g received any change after that generation began.
func isSuperseded(ctx context.Context, g *Generation, later []*Generation, onlyModules []string) bool {
	if len(later) == 0 {
		return false
	}
	last := g.clockCorrection.correctTime(lastUploadTime(ctx, g))
	later = slices.DeleteFunc(later, func(successor *Generation) bool {
		restored := slices.ContainsFunc(g.ModulesStillOnNode(), func(m string) bool { return successor.Stores[m] != "" && successor.Stores[m] != g.Stores[m] })
		return restored && last.After(successor.Began) || !successor.Published.IsZero() && last.After(successor.Published.Add(maxOverlap))
	})
	sameNode := func(successor *Generation) bool { return successor.ID.Node() == g.ID.Node() }
	return len(later) > 0 && (len(onlyModules) > 0 || slices.ContainsFunc(later, sameNode) || laterGenerationsHaveAllModules(g, later))
}

// lastUploadTime returns the time of the newest changes in a backup generation, or zero if that time cannot be read. Errors are
// ignored, because a damaged or deleted old generation must not prevent the restore of a newer generation.
func lastUploadTime(ctx context.Context, g *Generation) time.Time {
	modules := g.ModulesStillOnNode()
	x, err := g.listFiles(ctx, modules[:min(1, len(modules))])
	if err != nil {
		return time.Time{}
	}
	last, _ := x.findPointInTime(ctx, time.Time{})
	return last.At
}

// allModulesMoved reports whether all selected modules have moved to other nodes.
func (h *History) allModulesMoved() bool {
	wanted, left := h.onlyModules, h.Departures(h.NewestGeneration())
	if len(wanted) == 0 {
		wanted = h.NewestGeneration().Modules()
	}
	return !slices.ContainsFunc(wanted, func(m string) bool { _, gone := left[m]; return !gone })
}

// ownAndLaterGenerations returns this history's backup generations, plus any newer generations of the same node and data, newest first.
// Newer generations exist if the restore reads from the address of an old generation, or if a selected module has moved away.
func (h *History) ownAndLaterGenerations() []*Generation {
	later := slices.DeleteFunc(successorsByID(h.allGenerations)[h.NewestGeneration().ID], func(g *Generation) bool { return g.ID.Node() != h.NewestGeneration().ID.Node() })
	slices.Reverse(later)
	return append(later, h.Generations...)
}

// Departures returns the modules that are backed up in g, but run on another node now. g must be in h.Generations.
func (h *History) Departures(g *Generation) map[string]Departure {
	left, generations, successors := map[string]Departure{}, h.ownAndLaterGenerations(), successorsByID(h.allGenerations)
	for _, module := range g.Modules() {
		last := generations[slices.IndexFunc(generations, func(f *Generation) bool { return f.Stores[module] != "" })]
		if departure, ok := last.Departures[module]; ok {
			left[module] = departure
		} else if last.ID.Node() != h.NewestGeneration().ID.Node() { // this node took over only other modules from that node's generation
			left[module] = Departure{To: last.ID.Node(), At: last.Began}
		}
		// Check the backups of the other nodes too. This node may have crashed before it recorded the move, or the module may have
		// moved again.
		_, hasDeparture := left[module]
		for _, other := range h.allGenerations {
			tookOver := other.Stores[module] == last.Stores[module] && other.Began.After(last.Began) && slices.Contains(other.ModulesStillOnNode(), module) &&
				other.ID.Node() != last.ID.Node() && other.ID.Node() != left[module].To && !slices.ContainsFunc(generations, other.hasSameID)
			// isCopy is true if the other node only runs a copy of the module's database. The sign is that this node recorded no move,
			// and kept uploading changes.
			isCopy := !hasDeparture && last == generations[0] && h.lastUploadAt.After(other.Began.Add(maxOverlap))
			passedOn := slices.ContainsFunc(successors[other.ID], func(successor *Generation) bool {
				// The other node may have passed the module on. It would have recorded that move only in its newest backup generation
				// at the time.
				_, gone := successor.Departures[module]
				return gone && successor.ID.Node() == other.ID.Node()
			})
			if tookOver && !isCopy && !passedOn {
				left[module] = Departure{To: other.ID.Node(), At: other.Began}
			}
		}
	}
	return left
}

// TimeRange returns the times of the first and the last instant that can be restored. Both are zero if there is none.
func (h *History) TimeRange(ctx context.Context) (first, last time.Time, err error) {
	for _, g := range h.Generations {
		span, spanErr := g.RestorableRange(ctx)
		if err = errors.Join(err, spanErr); spanErr == nil && !span.Empty() {
			if first.IsZero() || span.First.At.Before(first) {
				first = span.First.At
			}
			if last.IsZero() {
				last = span.Last.At
			}
		}
	}
	if !last.IsZero() {
		err = nil // unreadable generations are simply not part of the range
	}
	return first, last, err
}

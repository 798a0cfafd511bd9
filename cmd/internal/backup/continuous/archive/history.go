package archive

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"time"
)

// History is the backup of one node's data: a generation that no other one in the listing supersedes, and those that it follows. A
// [Generation] is a full copy plus later changes.
type History struct {
	// Generations are sorted newest first.
	Generations    []*Generation
	allGenerations []*Generation
	// successors holds newer generations of the same data that are outside the address to restore from. They exist if that address names
	// an old generation, or a node's old name.
	successors []*Generation
	// unfinishedCopy is the address of an unfinished generation that the node began after the newest generation of this history, or
	// empty.
	unfinishedCopy string
	// onlyModules holds the modules that the operator has selected. It is empty for all modules.
	onlyModules []string
	// lastUploadAt is the time of the newest changes that the node has backed up.
	lastUploadAt time.Time
}

// NewestGeneration returns the generation that follows all others of the history.
func (h *History) NewestGeneration() *Generation { return h.Generations[0] }

// Histories groups the generations into one History for each node's data, from which a restore can choose. The result is sorted by node.
// If onlyModules is not empty, only the generations that have all those modules count.
//
// A history whose modules have all moved away is left out, with two exceptions:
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
		later := slices.DeleteFunc(slices.Clone(successors[g.ID]), func(successor *Generation) bool { return !slices.ContainsFunc(candidates, successor.sameAs) })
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
		if h.lastUploadAt = lastUploadTime(ctx, h.withLaterGenerations()[0]); h.allModulesMoved() {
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

// maxOverlap is how long a generation may still receive changes after its successor was published.
const maxOverlap = time.Minute

// isSuperseded reports whether the newer generations in later replace g. They do in each of these cases:
//
//   - The same node has written one of the newer generations.
//   - The newer generations together have all modules of g.
//   - The operator has selected modules, so onlyModules is not empty.
//
// A newer generation is ignored if it belongs to a second copy of the data, as in a restore drill. That is assumed if g still received
// changes long after the newer generation was published. If the newer generation has restored data, any change to g after that generation
// began is enough.
func isSuperseded(ctx context.Context, g *Generation, later []*Generation, onlyModules []string) bool {
	if len(later) == 0 {
		return false
	}
	last := g.clockCorrection.correctTime(lastUploadTime(ctx, g))
	later = slices.DeleteFunc(later, func(successor *Generation) bool {
		restored := slices.ContainsFunc(g.RemainingModules(), func(m string) bool { return successor.Stores[m] != "" && successor.Stores[m] != g.Stores[m] })
		return restored && last.After(successor.Began) || !successor.Published.IsZero() && last.After(successor.Published.Add(maxOverlap))
	})
	sameNode := func(successor *Generation) bool { return successor.ID.Node() == g.ID.Node() }
	return len(later) > 0 && (len(onlyModules) > 0 || slices.ContainsFunc(later, sameNode) || allModulesCoveredBy(g, later))
}

// lastUploadTime returns the time of the newest changes in g, or zero if that time cannot be read. It returns no error, because a damaged
// or deleted old generation must not prevent the restore of a newer one.
func lastUploadTime(ctx context.Context, g *Generation) time.Time {
	modules := g.RemainingModules()
	x, err := g.listFiles(ctx, modules[:min(1, len(modules))])
	if err != nil {
		return time.Time{}
	}
	last, _ := x.findInstant(ctx, time.Time{})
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

// withLaterGenerations returns the history's generations, plus the same node's later generations of that data, newest first. Later ones
// exist if the restore's address names an old generation, or if a selected module has moved away.
func (h *History) withLaterGenerations() []*Generation {
	later := slices.DeleteFunc(successorsByID(h.allGenerations)[h.NewestGeneration().ID], func(g *Generation) bool { return g.ID.Node() != h.NewestGeneration().ID.Node() })
	slices.Reverse(later)
	return append(later, h.Generations...)
}

// Departures returns the modules of the generation g that are on another node now. g must be in h.Generations.
func (h *History) Departures(g *Generation) map[string]Departure {
	left, generations, successors := map[string]Departure{}, h.withLaterGenerations(), successorsByID(h.allGenerations)
	for _, module := range g.Modules() {
		last := generations[slices.IndexFunc(generations, func(f *Generation) bool { return f.Stores[module] != "" })]
		if departure, ok := last.Departures[module]; ok {
			left[module] = departure
		} else if last.ID.Node() != h.NewestGeneration().ID.Node() { // this node took over only other modules from that node's generation
			left[module] = Departure{To: last.ID.Node(), At: last.Began}
		}
		// Check the generations of the other nodes too. This node may have crashed before it recorded the move, or the module may have
		// moved again.
		_, hasDeparture := left[module]
		for _, other := range h.allGenerations {
			tookOver := other.Stores[module] == last.Stores[module] && other.Began.After(last.Began) && slices.Contains(other.RemainingModules(), module) &&
				other.ID.Node() != last.ID.Node() && other.ID.Node() != left[module].To && !slices.ContainsFunc(generations, other.sameAs)
			// isCopy means that the other node has a copy of the store: this node recorded no move, and kept writing.
			isCopy := !hasDeparture && last == generations[0] && h.lastUploadAt.After(other.Began.Add(maxOverlap))
			passedOn := slices.ContainsFunc(successors[other.ID], func(successor *Generation) bool {
				// A node records a module's move only in its newest generation, so check the later generations of the other node.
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

package archive

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"time"
)

// History is the chain of generations of one node's data. It consists of a generation that is not superseded, called the head, and its
// ancestors.
type History struct {
	// Generations holds the head and its ancestors, newest first.
	Generations    []*Generation
	allGenerations []*Generation
	// successors holds the generations that supersede the head, but are outside the given address. They exist if the address names an
	// old generation, or a node's old name.
	successors []*Generation
	// unfinishedCopy is the address of an incomplete full copy that the node began after the head, or empty.
	unfinishedCopy string
	// onlyModules holds the modules that the operator has selected. It is empty for all modules.
	onlyModules []string
	// lastRoundAt is the time of the node's last round.
	lastRoundAt time.Time
}

// Head returns the newest generation.
func (h *History) Head() *Generation { return h.Generations[0] }

// Histories returns the histories that a restore can choose from, sorted by node. If only is not empty, generations that lack one of
// those modules are ignored.
//
// A history whose modules have all moved away is normally left out. It is returned if no history has modules left. It is also returned
// if the same node has an older history that still seems to have modules, because the older one was then abandoned.
//
// The error is an *UnreadableError if an unreadable generation may be the newest of its node.
func (c *Catalog) Histories(ctx context.Context, only []string) ([]*History, error) {
	for _, u := range c.Unreadable {
		if !slices.ContainsFunc(c.allGenerations, func(g *Generation) bool { return slices.Contains(g.Follows, u.ID) }) {
			return nil, u
		}
	}
	successors := successorsByID(c.allGenerations)
	candidates := slices.DeleteFunc(slices.Clone(c.Generations), func(g *Generation) bool { return !g.hasModules(only) })
	var live, allMoved []*History
	for _, g := range candidates {
		later := slices.DeleteFunc(slices.Clone(successors[g.ID]), func(successor *Generation) bool { return !slices.ContainsFunc(candidates, successor.sameAs) })
		if isSuperseded(ctx, g, later, only) {
			continue
		}
		h := &History{allGenerations: c.allGenerations, onlyModules: only, Generations: []*Generation{g}}
		if isSuperseded(ctx, g, slices.Clone(successors[g.ID]), only) {
			h.successors = successors[g.ID]
		}
		for _, address := range c.Unfinished {
			if path.Base(path.Dir(address)) == g.ID.Node() && path.Base(address) > g.ID.Name() {
				h.unfinishedCopy = address
			}
		}
		for _, earlier := range slices.Backward(ancestors(c.allGenerations, g)) {
			if earlier.hasModules(only) {
				h.Generations = append(h.Generations, earlier)
			}
		}
		if h.lastRoundAt = lastRoundTime(ctx, h.withLaterGenerations()[0]); h.allModulesMoved() {
			allMoved = append(allMoved, h)
		} else {
			live = append(live, h)
		}
	}
	live = append(live, slices.DeleteFunc(allMoved, func(h *History) bool {
		return len(live) > 0 && !slices.ContainsFunc(live, func(other *History) bool {
			return other.Head().ID.Node() == h.Head().ID.Node() && other.Head().Began.Before(h.Head().Began)
		})
	})...)
	slices.SortStableFunc(live, func(a, b *History) int { return strings.Compare(a.Head().ID.Node(), b.Head().ID.Node()) })
	return live, ctx.Err()
}

// maxOverlap is how long a generation may still get rounds after its successor was published.
const maxOverlap = time.Minute

// isSuperseded reports whether the generations in later replace g. That needs a successor on the same node, or successors that
// together have all modules of g. If only is not empty, any successor is enough.
//
// A successor is ignored if g got rounds long after the successor was published. A successor with restored data is ignored if g got
// any round after the successor began. In both cases the successor belongs to a copy of the data, as in a restore drill, and both are
// in use.
func isSuperseded(ctx context.Context, g *Generation, later []*Generation, only []string) bool {
	if len(later) == 0 {
		return false
	}
	last := g.clockCorrection.apply(lastRoundTime(ctx, g))
	later = slices.DeleteFunc(later, func(successor *Generation) bool {
		restored := slices.ContainsFunc(g.RemainingModules(), func(m string) bool { return successor.Stores[m] != "" && successor.Stores[m] != g.Stores[m] })
		return restored && last.After(successor.Began) || !successor.Published.IsZero() && last.After(successor.Published.Add(maxOverlap))
	})
	sameNode := func(successor *Generation) bool { return successor.ID.Node() == g.ID.Node() }
	return len(later) > 0 && (len(only) > 0 || slices.ContainsFunc(later, sameNode) || coveredBy(g, later))
}

// lastRoundTime returns the time of the last round of g, or zero if it cannot be read. It returns no error, because a damaged or
// deleted old generation must not prevent the restore of a newer one.
func lastRoundTime(ctx context.Context, g *Generation) time.Time {
	modules := g.RemainingModules()
	x, err := g.newIndex(ctx, modules[:min(1, len(modules))])
	if err != nil {
		return time.Time{}
	}
	last, _ := x.findInstant(ctx, time.Time{})
	return last.At
}

// allModulesMoved reports whether all selected modules have moved to other nodes.
func (h *History) allModulesMoved() bool {
	wanted, left := h.onlyModules, h.Departures(h.Head())
	if len(wanted) == 0 {
		wanted = h.Head().Modules()
	}
	return !slices.ContainsFunc(wanted, func(m string) bool { _, gone := left[m]; return !gone })
}

// withLaterGenerations returns the history's generations and the successors that the same node has written, newest first. Such
// successors exist if the address names an old generation, or if a selected module has moved away.
func (h *History) withLaterGenerations() []*Generation {
	later := slices.DeleteFunc(successorsByID(h.allGenerations)[h.Head().ID], func(g *Generation) bool { return g.ID.Node() != h.Head().ID.Node() })
	slices.Reverse(later)
	return append(later, h.Generations...)
}

// Departures returns the modules of g that are on another node now. g must be one of the history's generations.
func (h *History) Departures(g *Generation) map[string]Departure {
	left, generations, successors := map[string]Departure{}, h.withLaterGenerations(), successorsByID(h.allGenerations)
	for _, module := range g.Modules() {
		last := generations[slices.IndexFunc(generations, func(f *Generation) bool { return f.Stores[module] != "" })]
		if departure, ok := last.Departures[module]; ok {
			left[module] = departure
		} else if last.ID.Node() != h.Head().ID.Node() { // this node took over only other modules from that node's generation
			left[module] = Departure{To: last.ID.Node(), At: last.Began}
		}
		// Check the other nodes' generations too. The node may have crashed before it recorded the departure, or the module may have
		// moved again.
		_, hasDeparture := left[module]
		for _, other := range h.allGenerations {
			tookOver := other.Stores[module] == last.Stores[module] && other.Began.After(last.Began) && slices.Contains(other.RemainingModules(), module) &&
				other.ID.Node() != last.ID.Node() && other.ID.Node() != left[module].To && !slices.ContainsFunc(generations, other.sameAs)
			// both nodes kept writing the same store
			isCopy := !hasDeparture && last == generations[0] && h.lastRoundAt.After(other.Began.Add(maxOverlap))
			passedOn := slices.ContainsFunc(successors[other.ID], func(successor *Generation) bool {
				// a departure is recorded only in a node's last generation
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
		span, spanErr := g.Span(ctx)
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

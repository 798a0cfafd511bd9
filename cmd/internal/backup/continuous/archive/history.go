package archive

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"time"
)

// History is the backup of one node's data: a generation that no other one supersedes, and those that it follows.
type History struct {
	// Generations begin with the newest.
	Generations    []*Generation
	allGenerations []*Generation
	// successors have taken the place of the head. There are such if the address names an old generation, or a node's old name.
	successors []*Generation
	// unfinishedCopy is the address of a copy that the node has begun after the head, or empty.
	unfinishedCopy string
	// onlyModules are the modules that were asked for, or none.
	onlyModules []string
	// lastRoundAt is the time of the node's last round.
	lastRoundAt time.Time
}

// Head is the newest generation.
func (h *History) Head() *Generation { return h.Generations[0] }

// Histories returns what a restore has to choose from, by node and age. With only, it counts just the generations that have those
// modules. A history whose modules have all moved away counts only if there is no other, or if its node has an older one that seems
// to have them still: that one was abandoned.
//
// The error is an *UnreadableError if a generation that cannot be read may be the newest of its node.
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

// maxOverlap is how long a generation may go on after its heir was published.
const maxOverlap = time.Minute

// isSuperseded reports whether later generations have taken the place of g: one of the same node, or several that have its modules.
//
// An heir does not count if g went on long after it, or at all after a restore. Then the heir is of a copy of the data, as in a
// drill, and both are in use.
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

// lastRoundTime is the time of the last round. It is zero if that cannot be read: damage to an old generation, or its deletion
// meanwhile, must not stop the restore of a newer one.
func lastRoundTime(ctx context.Context, g *Generation) time.Time {
	modules := g.RemainingModules()
	x, err := g.newIndex(ctx, modules[:min(1, len(modules))])
	if err != nil {
		return time.Time{}
	}
	last, _ := x.findInstant(ctx, time.Time{})
	return last.At
}

// allModulesMoved reports that none of the wanted modules is on the node any more.
func (h *History) allModulesMoved() bool {
	wanted, left := h.onlyModules, h.Departures(h.Head())
	if len(wanted) == 0 {
		wanted = h.Head().Modules()
	}
	return !slices.ContainsFunc(wanted, func(m string) bool { _, gone := left[m]; return !gone })
}

// withLaterGenerations is the history with the generations that its node has begun since, newest first. There are such if the address names an
// old generation, or if only asks for a module that has left.
func (h *History) withLaterGenerations() []*Generation {
	later := slices.DeleteFunc(successorsByID(h.allGenerations)[h.Head().ID], func(g *Generation) bool { return g.ID.Node() != h.Head().ID.Node() })
	slices.Reverse(later)
	return append(later, h.Generations...)
}

// Departures returns the modules of one of the history's generations that are on another node now.
func (h *History) Departures(g *Generation) map[string]Departure {
	left, generations, successors := map[string]Departure{}, h.withLaterGenerations(), successorsByID(h.allGenerations)
	for _, module := range g.Modules() {
		last := generations[slices.IndexFunc(generations, func(f *Generation) bool { return f.Stores[module] != "" })]
		if departure, ok := last.Departures[module]; ok {
			left[module] = departure
		} else if last.ID.Node() != h.Head().ID.Node() { // the node has got only other modules of that generation
			left[module] = Departure{To: last.ID.Node(), At: last.Began}
		}
		// The node may have died before it could write the mark, and the module may have moved on.
		_, hasDeparture := left[module]
		for _, other := range h.allGenerations {
			tookOver := other.Stores[module] == last.Stores[module] && other.Began.After(last.Began) && slices.Contains(other.RemainingModules(), module) &&
				other.ID.Node() != last.ID.Node() && other.ID.Node() != left[module].To && !slices.ContainsFunc(generations, other.sameAs)
			isCopy := !hasDeparture && last == generations[0] && h.lastRoundAt.After(other.Began.Add(maxOverlap)) // both have gone on with it
			passedOn := slices.ContainsFunc(successors[other.ID], func(successor *Generation) bool {              // only a node's last generation gets the mark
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

// TimeRange returns the times of the first and the last instant. Both are zero if there is none.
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
		err = nil // what cannot be read cannot be restored
	}
	return first, last, err
}

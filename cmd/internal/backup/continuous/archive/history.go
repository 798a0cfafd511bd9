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
	Generations []*Generation
	around      []*Generation
	// heirs have taken the place of the head. There are such if the address names an old generation, or a node's old name.
	heirs []*Generation
	// unfinished is the address of a copy that the node has begun after the head, or empty.
	unfinished string
	// only are the modules that were asked for, or none.
	only []string
	// written is the time of the node's last round.
	written time.Time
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
		if !slices.ContainsFunc(c.around, func(g *Generation) bool { return slices.Contains(g.Follows, u.ID) }) {
			return nil, u
		}
	}
	heirsOf := heirs(c.around)
	candidates := slices.DeleteFunc(slices.Clone(c.Generations), func(g *Generation) bool { return !g.has(only) })
	var live, gone []*History
	for _, g := range candidates {
		later := slices.DeleteFunc(slices.Clone(heirsOf[g.ID]), func(heir *Generation) bool { return !slices.ContainsFunc(candidates, heir.is) })
		if superseded(ctx, g, later, only) {
			continue
		}
		h := &History{around: c.around, only: only, Generations: []*Generation{g}}
		if superseded(ctx, g, slices.Clone(heirsOf[g.ID]), only) {
			h.heirs = heirsOf[g.ID]
		}
		for _, address := range c.Unfinished {
			if path.Base(path.Dir(address)) == g.ID.Node() && path.Base(address) > g.ID.Name() {
				h.unfinished = address
			}
		}
		for _, earlier := range slices.Backward(Ancestors(c.around, g)) {
			if earlier.has(only) {
				h.Generations = append(h.Generations, earlier)
			}
		}
		if h.written = lastWritten(ctx, h.family()[0]); h.movedAway() {
			gone = append(gone, h)
		} else {
			live = append(live, h)
		}
	}
	live = append(live, slices.DeleteFunc(gone, func(h *History) bool {
		return len(live) > 0 && !slices.ContainsFunc(live, func(other *History) bool {
			return other.Head().ID.Node() == h.Head().ID.Node() && other.Head().Began.Before(h.Head().Began)
		})
	})...)
	slices.SortStableFunc(live, func(a, b *History) int { return strings.Compare(a.Head().ID.Node(), b.Head().ID.Node()) })
	return live, ctx.Err()
}

// overlap is how long a generation may go on after its heir was published.
const overlap = time.Minute

// superseded reports whether later generations have taken the place of g: one of the same node, or several that have its modules.
//
// An heir does not count if g went on long after it, or at all after a restore. Then the heir is of a copy of the data, as in a
// drill, and both are in use.
func superseded(ctx context.Context, g *Generation, later []*Generation, only []string) bool {
	if len(later) == 0 {
		return false
	}
	last := g.ahead.correct(lastWritten(ctx, g))
	later = slices.DeleteFunc(later, func(heir *Generation) bool {
		restored := slices.ContainsFunc(g.Staying(), func(m string) bool { return heir.Stores[m] != "" && heir.Stores[m] != g.Stores[m] })
		return restored && last.After(heir.Began) || !heir.Published.IsZero() && last.After(heir.Published.Add(overlap))
	})
	sameNode := func(heir *Generation) bool { return heir.ID.Node() == g.ID.Node() }
	return len(later) > 0 && (len(only) > 0 || slices.ContainsFunc(later, sameNode) || covered(g, later))
}

// lastWritten is the time of the last round. It is zero if that cannot be read: damage to an old generation, or its deletion
// meanwhile, must not stop the restore of a newer one.
func lastWritten(ctx context.Context, g *Generation) time.Time {
	modules := g.Staying()
	x, err := g.index(ctx, modules[:min(1, len(modules))])
	if err != nil {
		return time.Time{}
	}
	last, _ := x.search(ctx, time.Time{})
	return last.At
}

// movedAway reports that none of the wanted modules is on the node any more.
func (h *History) movedAway() bool {
	wanted, left := h.only, h.Left(h.Head())
	if len(wanted) == 0 {
		wanted = h.Head().Modules()
	}
	return !slices.ContainsFunc(wanted, func(m string) bool { _, gone := left[m]; return !gone })
}

// family is the history with the generations that its node has begun since, newest first. There are such if the address names an
// old generation, or if only asks for a module that has left.
func (h *History) family() []*Generation {
	later := slices.DeleteFunc(heirs(h.around)[h.Head().ID], func(g *Generation) bool { return g.ID.Node() != h.Head().ID.Node() })
	slices.Reverse(later)
	return append(later, h.Generations...)
}

// Left returns the modules of one of the history's generations that are on another node now.
func (h *History) Left(g *Generation) map[string]Left {
	left, family, heirsOf := map[string]Left{}, h.family(), heirs(h.around)
	for _, module := range g.Modules() {
		last := family[slices.IndexFunc(family, func(f *Generation) bool { return f.Stores[module] != "" })]
		if mark, ok := last.Left[module]; ok {
			left[module] = mark
		} else if last.ID.Node() != h.Head().ID.Node() { // the node has got only other modules of that generation
			left[module] = Left{To: last.ID.Node(), At: last.Began}
		}
		// The node may have died before it could write the mark, and the module may have moved on.
		_, marked := left[module]
		for _, other := range h.around {
			took := other.Stores[module] == last.Stores[module] && other.Began.After(last.Began) && slices.Contains(other.Staying(), module) &&
				other.ID.Node() != last.ID.Node() && other.ID.Node() != left[module].To && !slices.ContainsFunc(family, other.is)
			copied := !marked && last == family[0] && h.written.After(other.Began.Add(overlap)) // both have gone on with it
			gave := slices.ContainsFunc(heirsOf[other.ID], func(heir *Generation) bool {        // only a node's last generation gets the mark
				_, gone := heir.Left[module]
				return gone && heir.ID.Node() == other.ID.Node()
			})
			if took && !copied && !gave {
				left[module] = Left{To: other.ID.Node(), At: other.Began}
			}
		}
	}
	return left
}

// Range returns the times of the first and the last instant. Both are zero if there is none.
func (h *History) Range(ctx context.Context) (first, last time.Time, err error) {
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

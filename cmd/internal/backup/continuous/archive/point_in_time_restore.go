package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"
)

// Choice is an instant of a history, ready to be fetched.
type Choice struct {
	Generation *Generation
	Instant    Instant
	// Newest says that the data has no later instant.
	Newest bool
	// Continued is the newest generation that follows the history and may have a better instant. The address has left it out.
	Continued ID
	// Modules are those to restore.
	Modules []string
	// Left has the generation's modules that are on another node now. They are in Modules only if they were asked for.
	Left map[string]Left
	// Later are the modules that came to the node, or came back, after the time that was asked for. One that came back is in Modules
	// only if it was asked for, or the node had no other.
	Later []string
	// Skipped names the damaged files that Fetch could do without.
	Skipped []string

	history *History
	limit   time.Time
	index   *index
}

// RangeError says that a history has no instant for a time.
type RangeError struct{ Asked, First, Last time.Time }

func (e *RangeError) Error() string {
	return fmt.Sprintf("the backup has nothing for %s: it reaches from %s to %s", stamp(e.Asked), stamp(e.First), stamp(e.Last))
}

// LeftError says that all modules of a generation are on other nodes now. Its Choice has no modules and no instant.
type LeftError struct{ *Choice }

func (e *LeftError) Error() string {
	var moves []string
	for _, m := range e.Generation.Modules() {
		moves = append(moves, fmt.Sprintf("%s is on node %s", m, e.Left[m].To))
	}
	return fmt.Sprintf("all modules have left node %s: %s", e.Generation.ID.Node(), strings.Join(moves, ", "))
}

func stamp(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

// attempts is how often a reader starts again after a running node has deleted the files that it had listed.
const attempts = 4

// Choose returns the newest instant that is not after limit, or the newest of all for a zero limit.
//
// Errors: *RangeError, *LeftError, *DamagedError when files are missing between that instant and limit, and those of the target.
func (h *History) Choose(ctx context.Context, limit time.Time) (c *Choice, err error) {
	for range attempts {
		if c, err = h.choose(ctx, limit); !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return c, err
}

func (h *History) choose(ctx context.Context, limit time.Time) (best *Choice, err error) {
	for _, g := range h.Generations {
		if !limit.IsZero() && g.Began.After(limit.Add(overlap)) {
			continue
		}
		c, err := h.open(ctx, g, limit)
		if err == nil {
			err = c.find(ctx)
		}
		switch {
		case best != nil: // the generation before may have gone on while the best one made its first copy
			if err == nil && c.Instant.At.After(best.Instant.At) {
				return c, nil
			}
			return best, nil
		case err != nil:
			return nil, err
		case c.Instant.TXID != 0:
			if best = c; limit.IsZero() || c.Newest || limit.After(g.Published) {
				return best, nil
			}
		}
	}
	if best != nil {
		return best, nil
	}
	return nil, h.OutOfRange(ctx, limit)
}

// OutOfRange returns the *RangeError for a time.
func (h *History) OutOfRange(ctx context.Context, asked time.Time) error {
	first, last, err := h.Range(ctx)
	if err != nil {
		return err
	}
	return &RangeError{Asked: asked, First: first, Last: last}
}

// open decides which modules of a generation are restored, and lists their files.
func (h *History) open(ctx context.Context, g *Generation, limit time.Time) (c *Choice, err error) {
	c = &Choice{Generation: g, history: h, limit: limit, Left: h.Left(g), Modules: slices.Compact(slices.Sorted(slices.Values(h.only)))}
	if len(h.only) == 0 {
		c.Modules = slices.DeleteFunc(g.Modules(), func(m string) bool { _, left := c.Left[m]; return left })
		c.Later = slices.DeleteFunc(h.family()[0].Staying(), func(m string) bool { return g.Stores[m] != "" })
	}
	if len(c.Modules) == 0 {
		return nil, &LeftError{c}
	}
	// A module that was away has no files of that time. It would take the others back to when it left.
	away := func(m string) bool {
		mark, marked := g.Left[m]
		_, left := c.Left[m]
		return marked && !left && (limit.IsZero() || limit.After(mark.At))
	}
	present := slices.DeleteFunc(slices.Clone(c.Modules), away)
	c.Later = append(c.Later, slices.DeleteFunc(slices.Clone(c.Modules), func(m string) bool { return !away(m) })...)
	if len(h.only) == 0 && len(present) > 0 {
		c.Modules = present
	}
	for _, heir := range h.heirs {
		if heir.has(c.Modules) && (limit.IsZero() || limit.After(heir.Began)) {
			c.Continued = heir.ID
		}
	}
	c.index, err = g.index(ctx, c.Modules)
	return c, err
}

// find sets the instant. It stays zero if the generation begins after the limit.
func (c *Choice) find(ctx context.Context) error {
	module, lacks, err := c.index.missing(ctx)
	if err != nil {
		return err
	}
	if c.Instant, err = c.index.search(ctx, c.limit); err != nil {
		return c.unreadable(ctx, err)
	}
	ids := c.index.common()
	last := len(ids) == 0 || c.Instant.TXID == ids[len(ids)-1]
	if module == "" || !last || !c.limit.IsZero() && (c.limit.Equal(c.Instant.At) || c.limit.Before(c.Generation.Began)) {
		c.Newest = last && module == "" && c.Generation.is(c.history.Head()) && c.Continued == ""
		return nil
	}
	return c.damaged(ctx, fmt.Sprintf("module %s has no file with transaction %s", module, lacks))
}

// Follows returns what the generations of the restored data follow: the history, and what its node has written since.
func (c *Choice) Follows() (ids []ID) {
	for _, g := range c.history.family() {
		ids = append(ids, g.ID)
	}
	return ids
}

// Moves returns the node's newest move records. They say where modules are now, whatever the instant.
func (c *Choice) Moves() json.RawMessage { return c.history.family()[0].Moves }

// Topology returns the node's newest topology.Record.
func (c *Choice) Topology() json.RawMessage { return c.history.family()[0].Topology }

// Stores returns the newest store id of each module that the node has ever backed up here. A generation of release 0.3 has no topology
// that would name the modules which it lacks.
func (c *Choice) Stores() map[string]string {
	stores := map[string]string{}
	for _, g := range slices.Backward(c.history.family()) {
		maps.Copy(stores, g.Stores)
	}
	return stores
}

// BackupOf returns the address of another node's backup of a module, "" if there is none beside this one.
func (c *Choice) BackupOf(node, module string) string {
	for _, g := range c.history.around {
		if g.ID.Node() == node && g.Stores[module] != "" {
			return strings.TrimSuffix(g.Address(), "/"+g.ID.Name())
		}
	}
	return ""
}

// Unfinished is the address of a later copy of the node that has no generation.json, or empty.
func (c *Choice) Unfinished() string { return c.history.unfinished }

// Node is the node whose history it is. The generation may be older than the node's present name.
func (c *Choice) Node() string { return c.history.Head().ID.Node() }

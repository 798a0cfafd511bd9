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

// RestorePoint is an instant of a history, ready to be fetched.
type RestorePoint struct {
	Generation *Generation
	Instant    Instant
	// IsNewest says that the data has no later instant.
	IsNewest bool
	// ContinuedIn is the newest generation that follows the history and may have a better instant. The address has left it out.
	ContinuedIn ID
	// Modules are those to restore.
	Modules []string
	// Departures has the generation's modules that are on another node now. They are in Modules only if they were asked for.
	Departures map[string]Departure
	// ArrivedLater are the modules that came to the node, or came back, after the time that was asked for. One that came back is in Modules
	// only if it was asked for, or the node had no other.
	ArrivedLater []string
	// SkippedFiles names the damaged files that Fetch could do without.
	SkippedFiles []string

	history *History
	limit   time.Time
	index   *ltxIndex
}

// RangeError says that a history has no instant for a time.
type RangeError struct{ Requested, First, Last time.Time }

func (e *RangeError) Error() string {
	return fmt.Sprintf("the backup has nothing for %s: it reaches from %s to %s", formatTime(e.Requested), formatTime(e.First), formatTime(e.Last))
}

// AllModulesMovedError says that all modules of a generation are on other nodes now. Its Choice has no modules and no instant.
type AllModulesMovedError struct{ *RestorePoint }

func (e *AllModulesMovedError) Error() string {
	var moves []string
	for _, m := range e.Generation.Modules() {
		moves = append(moves, fmt.Sprintf("%s is on node %s", m, e.Departures[m].To))
	}
	return fmt.Sprintf("all modules have left node %s: %s", e.Generation.ID.Node(), strings.Join(moves, ", "))
}

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

// maxReadAttempts is how often a reader starts again after a running node has deleted the files that it had listed.
const maxReadAttempts = 4

// FindRestorePoint returns the newest instant that is not after limit, or the newest of all for a zero limit.
//
// Errors: *RangeError, *AllModulesMovedError, *DamagedError when files are missing between that instant and limit, and those of the target.
func (h *History) FindRestorePoint(ctx context.Context, limit time.Time) (point *RestorePoint, err error) {
	for range maxReadAttempts {
		if point, err = h.findRestorePointOnce(ctx, limit); !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return point, err
}

func (h *History) findRestorePointOnce(ctx context.Context, limit time.Time) (best *RestorePoint, err error) {
	for _, g := range h.Generations {
		if !limit.IsZero() && g.Began.After(limit.Add(maxOverlap)) {
			continue
		}
		point, err := h.newRestorePoint(ctx, g, limit)
		if err == nil {
			err = point.findInstant(ctx)
		}
		switch {
		case best != nil: // the generation before may have gone on while the best one made its first copy
			if err == nil && point.Instant.At.After(best.Instant.At) {
				return point, nil
			}
			return best, nil
		case err != nil:
			return nil, err
		case point.Instant.TXID != 0:
			if best = point; limit.IsZero() || point.IsNewest || limit.After(g.Published) {
				return best, nil
			}
		}
	}
	if best != nil {
		return best, nil
	}
	return nil, h.OutOfRangeError(ctx, limit)
}

// OutOfRangeError returns the *RangeError for a time.
func (h *History) OutOfRangeError(ctx context.Context, requested time.Time) error {
	first, last, err := h.TimeRange(ctx)
	if err != nil {
		return err
	}
	return &RangeError{Requested: requested, First: first, Last: last}
}

// newRestorePoint decides which modules of a generation are restored, and lists their files.
func (h *History) newRestorePoint(ctx context.Context, g *Generation, limit time.Time) (point *RestorePoint, err error) {
	point = &RestorePoint{Generation: g, history: h, limit: limit, Departures: h.Departures(g), Modules: slices.Compact(slices.Sorted(slices.Values(h.onlyModules)))}
	if len(h.onlyModules) == 0 {
		point.Modules = slices.DeleteFunc(g.Modules(), func(m string) bool { _, left := point.Departures[m]; return left })
		point.ArrivedLater = slices.DeleteFunc(h.withLaterGenerations()[0].RemainingModules(), func(m string) bool { return g.Stores[m] != "" })
	}
	if len(point.Modules) == 0 {
		return nil, &AllModulesMovedError{point}
	}
	// A module that was away has no files of that time. It would take the others back to when it left.
	wasAway := func(m string) bool {
		departure, hasDeparture := g.Departures[m]
		_, left := point.Departures[m]
		return hasDeparture && !left && (limit.IsZero() || limit.After(departure.At))
	}
	present := slices.DeleteFunc(slices.Clone(point.Modules), wasAway)
	point.ArrivedLater = append(point.ArrivedLater, slices.DeleteFunc(slices.Clone(point.Modules), func(m string) bool { return !wasAway(m) })...)
	if len(h.onlyModules) == 0 && len(present) > 0 {
		point.Modules = present
	}
	for _, successor := range h.successors {
		if successor.hasModules(point.Modules) && (limit.IsZero() || limit.After(successor.Began)) {
			point.ContinuedIn = successor.ID
		}
	}
	point.index, err = g.newIndex(ctx, point.Modules)
	return point, err
}

// findInstant sets the instant. It stays zero if the generation begins after the limit.
func (p *RestorePoint) findInstant(ctx context.Context) error {
	module, missingTXID, err := p.index.findMissingTXID(ctx)
	if err != nil {
		return err
	}
	if p.Instant, err = p.index.findInstant(ctx, p.limit); err != nil {
		return p.explainHeaderError(ctx, err)
	}
	ids := p.index.commonTXIDs()
	last := len(ids) == 0 || p.Instant.TXID == ids[len(ids)-1]
	if module == "" || !last || !p.limit.IsZero() && (p.limit.Equal(p.Instant.At) || p.limit.Before(p.Generation.Began)) {
		p.IsNewest = last && module == "" && p.Generation.sameAs(p.history.Head()) && p.ContinuedIn == ""
		return nil
	}
	return p.newDamagedError(ctx, fmt.Sprintf("module %s has no file with transaction %s", module, missingTXID))
}

// Predecessors returns what the generations of the restored data follow: the history, and what its node has written since.
func (p *RestorePoint) Predecessors() (ids []ID) {
	for _, g := range p.history.withLaterGenerations() {
		ids = append(ids, g.ID)
	}
	return ids
}

// Moves returns the node's newest move records. They say where modules are now, whatever the instant.
func (p *RestorePoint) Moves() json.RawMessage { return p.history.withLaterGenerations()[0].Moves }

// Topology returns the node's newest topology.Record.
func (p *RestorePoint) Topology() json.RawMessage {
	return p.history.withLaterGenerations()[0].Topology
}

// StoreIDs returns the newest store id of each module that the node has ever backed up here. A generation of release 0.3 has no topology
// that would name the modules which it lacks.
func (p *RestorePoint) StoreIDs() map[string]string {
	stores := map[string]string{}
	for _, g := range slices.Backward(p.history.withLaterGenerations()) {
		maps.Copy(stores, g.Stores)
	}
	return stores
}

// BackupAddress returns the address of another node's backup of a module, "" if there is none beside this one.
func (p *RestorePoint) BackupAddress(node, module string) string {
	for _, g := range p.history.allGenerations {
		if g.ID.Node() == node && g.Stores[module] != "" {
			return strings.TrimSuffix(g.Address(), "/"+g.ID.Name())
		}
	}
	return ""
}

// UnfinishedCopy is the address of a later copy of the node that has no generation.json, or empty.
func (p *RestorePoint) UnfinishedCopy() string { return p.history.unfinishedCopy }

// Node is the node whose history it is. The generation may be older than the node's present name.
func (p *RestorePoint) Node() string { return p.history.Head().ID.Node() }

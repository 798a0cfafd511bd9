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

// RestorePoint is the generation, the instant and the modules that a restore will download. [History.FindRestorePoint] returns it.
type RestorePoint struct {
	Generation *Generation
	Instant    Instant
	// IsNewest is true if the backup has no later instant of this data.
	IsNewest bool
	// ContinuedIn is the newest successor of the history that may have a better instant, or empty. It was not chosen because it is
	// outside the given address.
	ContinuedIn ID
	// Modules holds the modules to restore.
	Modules []string
	// Departures holds the generation's modules that are on another node now. Such a module is in Modules only if the operator has
	// selected it.
	Departures map[string]Departure
	// ArrivedLater holds the modules that moved to the node, or returned to it, after the requested time. A module that returned is in
	// Modules only if the operator has selected it, or if the node had no other module.
	ArrivedLater []string
	// SkippedFiles describes the damaged files that Fetch found, and replaced with other files.
	SkippedFiles []string

	history *History
	limit   time.Time
	index   *ltxIndex
}

// RangeError means that a history has no instant for the requested time.
type RangeError struct{ Requested, First, Last time.Time }

func (e *RangeError) Error() string {
	return fmt.Sprintf("the backup has nothing for %s: it reaches from %s to %s", formatTime(e.Requested), formatTime(e.First), formatTime(e.Last))
}

// AllModulesMovedError means that all modules of a generation are on other nodes now. Its RestorePoint has no modules and no instant.
type AllModulesMovedError struct{ *RestorePoint }

func (e *AllModulesMovedError) Error() string {
	var moves []string
	for _, m := range e.Generation.Modules() {
		moves = append(moves, fmt.Sprintf("%s is on node %s", m, e.Departures[m].To))
	}
	return fmt.Sprintf("all modules have left node %s: %s", e.Generation.ID.Node(), strings.Join(moves, ", "))
}

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

// maxReadAttempts limits the attempts of a read that fails because a running node has deleted the listed files.
const maxReadAttempts = 4

// FindRestorePoint returns the newest instant that is not after limit. A zero limit selects the newest instant.
//
// The error is a *RangeError, an *AllModulesMovedError, a failure of the target, or a *DamagedError if files between that instant and
// limit are missing.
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
		case best != nil: // the previous generation may have got later rounds while best was writing its full copy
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

// OutOfRangeError returns a *RangeError for the requested time, or the error from reading the history's range.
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
	// A module that was on another node at the requested time has no rounds for that time. Including it would restore all modules to
	// the time of its departure.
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

// findInstant sets p.Instant and p.IsNewest. The instant stays zero if the generation begins after the limit.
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

// Predecessors returns the generations that a new generation of the restored data must follow. These are the history, and the
// successors that its node has written.
func (p *RestorePoint) Predecessors() (ids []ID) {
	for _, g := range p.history.withLaterGenerations() {
		ids = append(ids, g.ID)
	}
	return ids
}

// Moves returns the node's newest move records. They show where the modules are now, regardless of the restored instant.
func (p *RestorePoint) Moves() json.RawMessage { return p.history.withLaterGenerations()[0].Moves }

// Topology returns the node's newest topology.Record.
func (p *RestorePoint) Topology() json.RawMessage {
	return p.history.withLaterGenerations()[0].Topology
}

// StoreIDs returns the newest store ID of every module in the node's generations. A restore needs it for generations of release 0.3,
// which have no topology to list the other modules.
func (p *RestorePoint) StoreIDs() map[string]string {
	stores := map[string]string{}
	for _, g := range slices.Backward(p.history.withLaterGenerations()) {
		maps.Copy(stores, g.Stores)
	}
	return stores
}

// BackupAddress returns the address of another node's backup of a module, or "" if the same target has none.
func (p *RestorePoint) BackupAddress(node, module string) string {
	for _, g := range p.history.allGenerations {
		if g.ID.Node() == node && g.Stores[module] != "" {
			return strings.TrimSuffix(g.Address(), "/"+g.ID.Name())
		}
	}
	return ""
}

// UnfinishedCopy returns the address of a later full copy of this node that has no generation.json, or "".
func (p *RestorePoint) UnfinishedCopy() string { return p.history.unfinishedCopy }

// Node returns the name of the node in the newest generation. An older generation may have another name, if the node was renamed.
func (p *RestorePoint) Node() string { return p.history.Head().ID.Node() }

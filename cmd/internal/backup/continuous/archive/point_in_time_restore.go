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

// RestorePoint describes what a restore will download: from which generation (a full copy plus later changes), as of which time, and for
// which modules. [History.FindRestorePoint] returns it.
type RestorePoint struct {
	Generation *Generation
	Instant    PointInTime
	// IsNewest is true if the backup has no later state of this data.
	IsNewest bool
	// ContinuedIn identifies a newer backup generation of the same data, which may be closer to the requested time. The restore did
	// not choose that generation, because it lies outside the address that the restore reads from. The field is empty if there is
	// none.
	ContinuedIn ID
	// Modules holds the modules to restore.
	Modules []string
	// Departures holds the backed-up modules that are on another node now. Such a module is restored only if the operator has selected
	// it.
	Departures map[string]Departure
	// ArrivedLater holds the modules that moved to the node after the requested time, including modules that had left and came back.
	//
	// These modules are normally not restored. The exceptions are a module that the operator has selected, and a node that had no
	// other module.
	ArrivedLater []string
	// SkippedFiles describes the damaged files that Fetch found, and replaced with other files.
	SkippedFiles []string

	history  *History
	notAfter time.Time
	index    *ltxIndex
}

// TimeOutOfRangeError means that the requested time is outside the range that the backup can restore.
type TimeOutOfRangeError struct{ Requested, First, Last time.Time }

func (e *TimeOutOfRangeError) Error() string {
	return fmt.Sprintf("the backup has nothing for %s: it reaches from %s to %s", formatTime(e.Requested), formatTime(e.First), formatTime(e.Last))
}

// AllModulesMovedError means that there is nothing to restore, because all backed-up modules are on other nodes now. The fields
// Modules and Instant of its RestorePoint are empty.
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

// FindRestorePoint returns the newest restorable point in time up to notAfter. A zero notAfter means no limit.
//
// The error is a *DamagedError if files between that point and notAfter are missing. Otherwise it is a *TimeOutOfRangeError, an
// *AllModulesMovedError, or a failure of the backup storage.
func (h *History) FindRestorePoint(ctx context.Context, notAfter time.Time) (point *RestorePoint, err error) {
	for range maxReadAttempts {
		if point, err = h.tryFindRestorePoint(ctx, notAfter); !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return point, err
}

func (h *History) tryFindRestorePoint(ctx context.Context, notAfter time.Time) (best *RestorePoint, err error) {
	for _, g := range h.Generations {
		if !notAfter.IsZero() && g.Began.After(notAfter.Add(maxOverlap)) {
			continue
		}
		point, err := h.newRestorePoint(ctx, g, notAfter)
		if err == nil {
			err = point.choosePointInTime(ctx)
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
			if best = point; notAfter.IsZero() || point.IsNewest || notAfter.After(g.Published) {
				return best, nil
			}
		}
	}
	if best != nil {
		return best, nil
	}
	return nil, h.NewOutOfRangeError(ctx, notAfter)
}

// NewOutOfRangeError returns a *TimeOutOfRangeError with the requested time and the range that can be restored. If that range cannot be
// read, it returns the read error.
func (h *History) NewOutOfRangeError(ctx context.Context, requested time.Time) error {
	first, last, err := h.TimeRange(ctx)
	if err != nil {
		return err
	}
	return &TimeOutOfRangeError{Requested: requested, First: first, Last: last}
}

// newRestorePoint decides which modules to restore from one backup generation, and lists their files.
func (h *History) newRestorePoint(ctx context.Context, g *Generation, notAfter time.Time) (point *RestorePoint, err error) {
	point = &RestorePoint{Generation: g, history: h, notAfter: notAfter, Departures: h.Departures(g), Modules: slices.Compact(slices.Sorted(slices.Values(h.onlyModules)))}
	if len(h.onlyModules) == 0 {
		point.Modules = slices.DeleteFunc(g.Modules(), func(m string) bool { _, left := point.Departures[m]; return left })
		point.ArrivedLater = slices.DeleteFunc(h.ownAndLaterGenerations()[0].ModulesStillOnNode(), func(m string) bool { return g.Stores[m] != "" })
	}
	if len(point.Modules) == 0 {
		return nil, &AllModulesMovedError{point}
	}
	// Skip a module that was on another node at the requested time, because its files end earlier. Including that module would restore
	// all modules to the time at which it left.
	wasAway := func(m string) bool {
		departure, hasDeparture := g.Departures[m]
		_, left := point.Departures[m]
		return hasDeparture && !left && (notAfter.IsZero() || notAfter.After(departure.At))
	}
	present := slices.DeleteFunc(slices.Clone(point.Modules), wasAway)
	point.ArrivedLater = append(point.ArrivedLater, slices.DeleteFunc(slices.Clone(point.Modules), func(m string) bool { return !wasAway(m) })...)
	if len(h.onlyModules) == 0 && len(present) > 0 {
		point.Modules = present
	}
	for _, successor := range h.successors {
		if successor.hasModules(point.Modules) && (notAfter.IsZero() || notAfter.After(successor.Began)) {
			point.ContinuedIn = successor.ID
		}
	}
	point.index, err = g.listFiles(ctx, point.Modules)
	return point, err
}

// choosePointInTime chooses the point in time to restore, and sets p.Instant and p.IsNewest. p.Instant stays zero if the requested time is
// before the full copy in p.Generation.
func (p *RestorePoint) choosePointInTime(ctx context.Context) error {
	module, missingTXID, err := p.index.findMissingTXID(ctx)
	if err != nil {
		return err
	}
	if p.Instant, err = p.index.findPointInTime(ctx, p.notAfter); err != nil {
		return p.explainHeaderError(ctx, err)
	}
	ids := p.index.restorableTXIDs()
	last := len(ids) == 0 || p.Instant.TXID == ids[len(ids)-1]
	if module == "" || !last || !p.notAfter.IsZero() && (p.notAfter.Equal(p.Instant.At) || p.notAfter.Before(p.Generation.Began)) {
		p.IsNewest = last && module == "" && p.Generation.hasSameID(p.history.NewestGeneration()) && p.ContinuedIn == ""
		return nil
	}
	return p.newDamagedError(ctx, fmt.Sprintf("module %s has no file with transaction %s", module, missingTXID))
}

// Predecessors returns the IDs of the backup generations that the next backup of the restored data will name as its predecessors.
// These are the restored history's generations, and any newer generations of the same node and data.
func (p *RestorePoint) Predecessors() (ids []ID) {
	for _, g := range p.history.ownAndLaterGenerations() {
		ids = append(ids, g.ID)
	}
	return ids
}

// ModuleMovesJSON returns the newest list of module moves in the node's backup. The list shows where the modules are now, regardless of the time
// that is restored.
func (p *RestorePoint) ModuleMovesJSON() json.RawMessage {
	return p.history.ownAndLaterGenerations()[0].Moves
}

// Topology returns the newest description of the cluster in the node's backup, as the JSON of a topology.Snapshot.
func (p *RestorePoint) Topology() json.RawMessage {
	return p.history.ownAndLaterGenerations()[0].Topology
}

// StoreIDs maps every module in the node's backup to the ID of its newest database. A restore needs this for backups of release 0.3,
// which have no other list of the modules that are not restored.
func (p *RestorePoint) StoreIDs() map[string]string {
	stores := map[string]string{}
	for _, g := range slices.Backward(p.history.ownAndLaterGenerations()) {
		maps.Copy(stores, g.Stores)
	}
	return stores
}

// BackupAddress returns the address of another node's backup of a module, or "" if the same backup storage has none.
func (p *RestorePoint) BackupAddress(node, module string) string {
	for _, g := range p.history.allGenerations {
		if g.ID.Node() == node && g.Stores[module] != "" {
			return strings.TrimSuffix(g.Address(), "/"+g.ID.Name())
		}
	}
	return ""
}

// UnfinishedBackupAddress returns the address of a newer full copy that the node began but did not finish, or "" if there is none.
func (p *RestorePoint) UnfinishedBackupAddress() string { return p.history.unfinishedCopy }

// Node returns the name of the node that wrote the newest backup of this data. Older backups may carry another name, if the node was
// renamed.
func (p *RestorePoint) Node() string { return p.history.NewestGeneration().ID.Node() }

package archive

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/benbjohnson/litestream"
	"github.com/superfly/ltx"
)

// PointInTime is a point in time to which all modules can be restored consistently. Each uploaded round (batch of changed pages) creates a
// PointInTime.
type PointInTime struct {
	TXID ltx.TXID  `json:"txid"`
	At   time.Time `json:"at"`
}

// RestorableRange describes the first and the last point in time that can be restored from one generation. A generation is a full copy
// plus later changes.
type RestorableRange struct {
	First PointInTime `json:"first"`
	Last  PointInTime `json:"last"`
	// Bytes is the total size of the databases if they are restored to Last.
	Bytes int64 `json:"bytes"`
}

// Empty reports whether nothing can be restored, because the full copy of some module is incomplete.
func (s RestorableRange) Empty() bool { return s.Last.TXID == 0 }

// RestorableRange returns the first and the last point in time that can be restored from g. It ignores modules that have moved away,
// unless all modules have.
func (g *Generation) RestorableRange(ctx context.Context) (s RestorableRange, err error) {
	modules := g.ModulesStillOnNode()
	if len(modules) == 0 {
		modules = g.Modules()
	}
	x, err := g.listFiles(ctx, modules)
	if err != nil {
		return RestorableRange{}, err
	}
	ids := x.restorableTXIDs()
	if len(ids) == 0 {
		return RestorableRange{}, nil
	}
	if s.First, err = x.readPointInTime(ctx, ids[0]); err == nil {
		s.Last, err = x.readPointInTime(ctx, ids[len(ids)-1])
	}
	if err == nil {
		s.Bytes, err = x.totalDatabaseSizeAt(ctx, s.Last.TXID)
	}
	return s, err
}

// ltxIndex lists the files of selected modules in one generation. The files are in Litestream's LTX format.
type ltxIndex struct {
	generation *Generation
	modules    []string
	// files holds the files of each module, sorted by their last transaction.
	files map[string][]*ltx.FileInfo
	// damagedFiles is the set of files that failed verification, and that later listings leave out. Its keys come from describeFile.
	damagedFiles map[string]bool
}

func (g *Generation) listFiles(ctx context.Context, modules []string) (*ltxIndex, error) {
	x := &ltxIndex{generation: g, modules: modules, files: map[string][]*ltx.FileInfo{}, damagedFiles: map[string]bool{}}
	return x, x.listAll(ctx)
}

func (x *ltxIndex) listAll(ctx context.Context) error {
	for _, module := range x.modules {
		if err := x.listModule(ctx, module); err != nil {
			return err
		}
	}
	return nil
}

// listModule lists a module's files, starting with the lowest level. Compaction writes a merged file before it deletes the sources, so
// this order leaves no gap while a node is compacting.
func (x *ltxIndex) listModule(ctx context.Context, module string) error {
	var files []*ltx.FileInfo
	client := x.generation.ModuleFolder(module).LitestreamClient()
	for level := 0; level <= litestream.SnapshotLevel; level++ {
		found, err := litestream.FindLTXFiles(ctx, client, level, false, func(f *ltx.FileInfo) (bool, error) { return !x.damagedFiles[describeFile(module, f)], nil })
		if err != nil {
			return fmt.Errorf("list the backup of module %s: %w", module, err)
		}
		files = append(files, found...)
	}
	slices.SortStableFunc(files, func(a, b *ltx.FileInfo) int { return cmp.Compare(a.MaxTXID, b.MaxTXID) })
	x.files[module] = files
	return nil
}

// restorableFiles returns the backup files that end at a transaction to which the module can be restored. There is one file for each
// such transaction, in ascending order.
func (x *ltxIndex) restorableFiles(module string) (ends []*ltx.FileInfo) {
	var last ltx.TXID
	for _, f := range x.files[module] {
		if f.MinTXID <= last+1 && f.MaxTXID > last {
			ends, last = append(ends, f), f.MaxTXID
		}
	}
	return ends
}

// restorableTXIDs returns the transactions that all modules can be restored to, in ascending order.
func (x *ltxIndex) restorableTXIDs() (ids []ltx.TXID) {
	moduleCount := map[ltx.TXID]int{}
	for _, module := range x.modules {
		for _, f := range x.restorableFiles(module) {
			if moduleCount[f.MaxTXID]++; moduleCount[f.MaxTXID] == len(x.modules) {
				ids = append(ids, f.MaxTXID)
			}
		}
	}
	return ids
}

// describeFile returns the name of an LTX file for use in messages.
func describeFile(module string, f *ltx.FileInfo) string {
	return fmt.Sprintf("%s of module %s at level %d", ltx.FormatFilename(f.MinTXID, f.MaxTXID), module, f.Level)
}

// readHeader reads the header of a module's file whose last transaction is id.
func (x *ltxIndex) readHeader(ctx context.Context, module string, id ltx.TXID) (h ltx.Header, err error) {
	err = fs.ErrNotExist
	for _, f := range slices.Backward(x.files[module]) { // try higher levels first, because their files are kept longer
		if f.MaxTXID != id {
			continue
		}
		h, err = litestream.FetchLTXHeader(ctx, x.generation.ModuleFolder(module).LitestreamClient(), f)
		if err == nil && (h.Validate() != nil || h.MaxTXID != id) {
			err = ltx.ErrInvalidFile
		}
		if err == nil {
			return h, nil
		}
	}
	return ltx.Header{}, err
}

// readPointInTime reads the time of a transaction from an LTX header. Modification times cannot be used, because copying the backup
// changes them.
func (x *ltxIndex) readPointInTime(ctx context.Context, id ltx.TXID) (_ PointInTime, err error) {
	for _, module := range x.modules {
		var h ltx.Header
		if h, err = x.readHeader(ctx, module, id); err == nil {
			return PointInTime{TXID: id, At: time.UnixMilli(h.Timestamp).UTC()}, nil
		}
	}
	return PointInTime{}, fmt.Errorf("read the time of transaction %s in %s: %w", id, x.generation.Address(), err)
}

// totalDatabaseSizeAt returns the total size of the databases at transaction id.
func (x *ltxIndex) totalDatabaseSizeAt(ctx context.Context, id ltx.TXID) (bytes int64, err error) {
	for _, module := range x.modules {
		h, err := x.readHeader(ctx, module, id)
		if err != nil {
			return 0, fmt.Errorf("read the size of module %s in %s: %w", module, x.generation.Address(), err)
		}
		bytes += int64(h.Commit) * int64(h.PageSize)
	}
	return bytes, nil
}

// findPointInTime returns the newest restorable point in time up to notAfter, or the zero value if there is none. A zero notAfter
// means no limit. Times increase with the transaction ID, so a binary search reads only a few file headers.
func (x *ltxIndex) findPointInTime(ctx context.Context, notAfter time.Time) (found PointInTime, err error) {
	ids := x.restorableTXIDs()
	for low, high, probe := 0, len(ids), len(ids)-1; low < high; probe = (low + high) / 2 {
		i, err := x.readPointInTime(ctx, ids[probe])
		switch {
		case err != nil:
			return PointInTime{}, err
		case notAfter.IsZero() || !i.At.After(notAfter):
			found, low = i, probe+1
		default:
			high = probe
		}
	}
	return found, nil
}

// findMissingTXID detects lost files. It returns a module whose files end too early, and the first transaction that this module lacks.
// module is empty if nothing is missing.
//
// A module may be one transaction behind the others, because a node can crash between the uploads of two modules.
func (x *ltxIndex) findMissingTXID(ctx context.Context) (module string, id ltx.TXID, err error) {
	last, newest := map[string]ltx.TXID{}, ltx.TXID(1)
	for m, files := range x.files {
		if len(files) > 0 {
			last[m] = files[len(files)-1].MaxTXID
			newest = max(newest, last[m])
		}
	}
	for _, m := range x.modules {
		want := max(last[m], 1)
		if _, left := x.generation.Departures[m]; !left {
			want = max(want, newest-1)
		}
		if x.lastRestorableTXID(m) >= want {
			continue
		}
		if err := x.listModule(ctx, m); err != nil { // list again: a running node may have written more while the other modules were listed
			return "", 0, err
		}
		if x.lastRestorableTXID(m) < want {
			return m, x.lastRestorableTXID(m) + 1, nil
		}
	}
	return "", 0, nil
}

// lastRestorableTXID returns the last transaction that a module can be restored to, or 0.
func (x *ltxIndex) lastRestorableTXID(module string) ltx.TXID {
	if ends := x.restorableFiles(module); len(ends) > 0 {
		return ends[len(ends)-1].MaxTXID
	}
	return 0
}

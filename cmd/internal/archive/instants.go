package archive

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/benbjohnson/litestream"
	"github.com/superfly/ltx"
)

// Instant is a transaction that all modules have.
type Instant struct {
	TXID ltx.TXID  `json:"txid"`
	At   time.Time `json:"at"`
}

// Span is the first and the last instant of a generation.
type Span struct {
	First Instant `json:"first"`
	Last  Instant `json:"last"`
}

// Empty reports that there is no instant: the first copy of some module is not complete.
func (s Span) Empty() bool { return s.Last.TXID == 0 }

// Span returns the instants of the modules that have not left, or of all modules if none has stayed.
func (g *Generation) Span(ctx context.Context) (Span, error) {
	modules := g.Staying()
	if len(modules) == 0 {
		modules = g.Modules()
	}
	x, err := g.index(ctx, modules)
	if err != nil {
		return Span{}, err
	}
	return x.span(ctx)
}

// index lists the LTX files of some modules of a generation.
type index struct {
	g       *Generation
	modules []string
	// files are those of each module, by their last transaction.
	files map[string][]*ltx.FileInfo
}

func (g *Generation) index(ctx context.Context, modules []string) (*index, error) {
	x := &index{g: g, modules: modules, files: map[string][]*ltx.FileInfo{}}
	for _, module := range modules {
		if err := x.list(ctx, module); err != nil {
			return nil, err
		}
	}
	return x, nil
}

// list reads the levels from the lowest. Compaction writes a file before it deletes those of the level below, so the listing
// of a running node has no gap.
func (x *index) list(ctx context.Context, module string) error {
	var files []*ltx.FileInfo
	client := x.g.Replica(module).Client()
	for level := 0; level <= litestream.SnapshotLevel; level++ {
		found, err := litestream.FindLTXFiles(ctx, client, level, false, func(*ltx.FileInfo) (bool, error) { return true, nil })
		if err != nil {
			return fmt.Errorf("list the backup of module %s: %w", module, err)
		}
		files = append(files, found...)
	}
	slices.SortStableFunc(files, func(a, b *ltx.FileInfo) int { return cmp.Compare(a.MaxTXID, b.MaxTXID) })
	x.files[module] = files
	return nil
}

// reachable returns a file for each transaction that the module can be restored to, in order.
func (x *index) reachable(module string) (ends []*ltx.FileInfo) {
	var last ltx.TXID
	for _, f := range x.files[module] {
		if f.MinTXID <= last+1 && f.MaxTXID > last {
			ends, last = append(ends, f), f.MaxTXID
		}
	}
	return ends
}

// common returns the transactions that all modules can be restored to, in order.
func (x *index) common() (ids []ltx.TXID) {
	have := map[ltx.TXID]int{}
	for _, module := range x.modules {
		for _, f := range x.reachable(module) {
			if have[f.MaxTXID]++; have[f.MaxTXID] == len(x.modules) {
				ids = append(ids, f.MaxTXID)
			}
		}
	}
	return ids
}

// header reads the header of a module's file that ends with a transaction.
func (x *index) header(ctx context.Context, module string, id ltx.TXID) (h ltx.Header, err error) {
	for _, f := range slices.Backward(x.files[module]) { // higher levels first: they are kept longer
		if f.MaxTXID == id {
			if h, err = litestream.FetchLTXHeader(ctx, x.g.Replica(module).Client(), f); err == nil {
				return h, nil
			}
		}
	}
	return h, err
}

// instant reads the time of a common transaction. The times of the files say nothing: a copy of the backup has new ones.
func (x *index) instant(ctx context.Context, id ltx.TXID) (_ Instant, err error) {
	for _, module := range x.modules {
		var h ltx.Header
		if h, err = x.header(ctx, module, id); err == nil {
			return Instant{TXID: id, At: time.UnixMilli(h.Timestamp).UTC()}, nil
		}
	}
	return Instant{}, fmt.Errorf("read the time of transaction %s in %s: %w", id, x.g.Address(), err)
}

func (x *index) span(ctx context.Context) (s Span, err error) {
	ids := x.common()
	if len(ids) == 0 {
		return Span{}, nil
	}
	if s.First, err = x.instant(ctx, ids[0]); err == nil {
		s.Last, err = x.instant(ctx, ids[len(ids)-1])
	}
	return s, err
}

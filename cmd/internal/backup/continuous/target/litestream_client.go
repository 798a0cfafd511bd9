package target

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path"
	"slices"
	"time"

	"github.com/benbjohnson/litestream"
	"github.com/superfly/ltx"
	"golang.org/x/sync/errgroup"
)

// Client returns t as the replica of one database, in the layout that Litestream has for t's kind. Its WriteLTXFile follows the rules
// of Create.
func (t *Target) Client() litestream.ReplicaClient { return client{t} }

type client struct{ t *Target }

func (client) Type() string               { return "holon" }
func (client) Init(context.Context) error { return nil }
func (client) SetLogger(*slog.Logger)     {}

func (c client) name(level int, minTXID, maxTXID ltx.TXID) string {
	return path.Join(c.t.backend.levelDir(level), ltx.FormatFilename(minTXID, maxTXID))
}

// LTXFiles lists a level from seek on. With exact, CreatedAt comes from each file's header, which costs a request a file, but is right
// also in a backup that was copied. Without, it is the Time of the Entry.
func (c client) LTXFiles(ctx context.Context, level int, seek ltx.TXID, exact bool) (ltx.FileIterator, error) {
	after := ""
	if seek > 0 {
		after = seek.String() // sorts directly before the names that begin with it
	}
	entries, err := c.t.listAfter(ctx, c.t.backend.levelDir(level), after)
	if err != nil {
		return nil, err
	}
	var files []*ltx.FileInfo
	for _, e := range entries {
		if first, last, err := ltx.ParseFilename(e.Name); err == nil && !e.Dir && first >= seek {
			files = append(files, &ltx.FileInfo{Level: level, MinTXID: first, MaxTXID: last, Size: e.Size, CreatedAt: e.Time.UTC()})
		}
	}
	if exact {
		if files, err = c.withExactTimes(ctx, files); err != nil {
			return nil, err
		}
	}
	return ltx.NewFileInfoSliceIterator(files), nil
}

// parallelReads is how many headers are read at a time.
const parallelReads = 16

// withExactTimes leaves out files that were deleted since the listing.
func (c client) withExactTimes(ctx context.Context, files []*ltx.FileInfo) ([]*ltx.FileInfo, error) {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelReads)
	for i, f := range files {
		group.Go(func() error {
			header, err := litestream.FetchLTXHeader(ctx, c, f)
			switch {
			case errors.Is(err, fs.ErrNotExist):
				files[i] = nil
			case err != nil:
				return c.t.failed("find the time of", c.name(f.Level, f.MinTXID, f.MaxTXID), err)
			default:
				f.CreatedAt = time.UnixMilli(header.Timestamp).UTC()
			}
			return nil
		})
	}
	err := group.Wait()
	return slices.DeleteFunc(files, func(f *ltx.FileInfo) bool { return f == nil }), err
}

func (c client) OpenLTXFile(ctx context.Context, level int, minTXID, maxTXID ltx.TXID, offset, size int64) (io.ReadCloser, error) {
	return c.t.Read(ctx, c.name(level, minTXID, maxTXID), offset, size)
}

func (c client) WriteLTXFile(ctx context.Context, level int, minTXID, maxTXID ltx.TXID, r io.Reader) (*ltx.FileInfo, error) {
	name := c.name(level, minTXID, maxTXID)
	header, whole, err := ltx.PeekHeader(r)
	if err != nil {
		return nil, c.t.failed("write", name, fmt.Errorf("read the LTX header: %w", err))
	}
	at, counted := time.UnixMilli(header.Timestamp).UTC(), &counter{r: whole}
	if err := c.t.backend.create(ctx, c.t.below(name), counted, at); err != nil {
		return nil, c.t.failed("write", name, err)
	}
	return &ltx.FileInfo{Level: level, MinTXID: minTXID, MaxTXID: maxTXID, Size: counted.n, CreatedAt: at}, nil
}

func (c client) DeleteLTXFiles(ctx context.Context, files []*ltx.FileInfo) error {
	names := make([]string, len(files))
	for i, f := range files {
		names[i] = c.name(f.Level, f.MinTXID, f.MaxTXID)
	}
	return c.t.Delete(ctx, names...)
}

func (c client) DeleteAll(ctx context.Context) error { return c.t.DeleteAll(ctx) }

type counter struct {
	r io.Reader
	n int64
}

func (c *counter) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.n += int64(n)
	return n, err
}

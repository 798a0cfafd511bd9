package target

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path"
	"time"

	"github.com/benbjohnson/litestream"
	"github.com/superfly/ltx"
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

// LTXFiles lists a level from seek on. CreatedAt is the Time of the Entry.
func (c client) LTXFiles(ctx context.Context, level int, seek ltx.TXID, exact bool) (ltx.FileIterator, error) {
	if exact {
		return nil, errors.ErrUnsupported
	}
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
	return ltx.NewFileInfoSliceIterator(files), nil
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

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

// LitestreamClient returns a Litestream client that stores one database's LTX files in t. It uses Litestream's own layout for a folder or
// for S3. Its WriteLTXFile has the same guarantees as [Target.Create].
func (t *Target) LitestreamClient() litestream.ReplicaClient { return replicaClient{t} }

// replicaClient lets Litestream's library read and write backup files through a Target. It implements litestream.ReplicaClient.
type replicaClient struct{ target *Target }

func (replicaClient) Type() string               { return "holon" }
func (replicaClient) Init(context.Context) error { return nil }
func (replicaClient) SetLogger(*slog.Logger)     {}

func (c replicaClient) fileName(level int, minTXID, maxTXID ltx.TXID) string {
	return path.Join(c.target.backend.levelDir(level), ltx.FormatFilename(minTXID, maxTXID))
}

// LTXFiles lists the files of a compaction level that begin at transaction seek or later. Each file's CreatedAt is its modification or
// upload time.
//
// useMetadata must be false. Litestream sets it only for a restore by timestamp, and holon restores by transaction ID.
func (c replicaClient) LTXFiles(ctx context.Context, level int, seek ltx.TXID, useMetadata bool) (ltx.FileIterator, error) {
	if useMetadata {
		return nil, errors.ErrUnsupported
	}
	after := ""
	if seek > 0 {
		after = seek.String() // sorts directly before the file names that start with seek
	}
	entries, err := c.target.listAfter(ctx, c.target.backend.levelDir(level), after)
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

func (c replicaClient) OpenLTXFile(ctx context.Context, level int, minTXID, maxTXID ltx.TXID, offset, size int64) (io.ReadCloser, error) {
	return c.target.Read(ctx, c.fileName(level, minTXID, maxTXID), offset, size)
}

func (c replicaClient) WriteLTXFile(ctx context.Context, level int, minTXID, maxTXID ltx.TXID, r io.Reader) (*ltx.FileInfo, error) {
	name := c.fileName(level, minTXID, maxTXID)
	header, whole, err := ltx.PeekHeader(r)
	if err != nil {
		return nil, c.target.wrapError("write", name, fmt.Errorf("read the LTX header: %w", err))
	}
	at, counted := time.UnixMilli(header.Timestamp).UTC(), &countingReader{r: whole}
	if err := c.target.backend.create(ctx, c.target.fullPath(name), counted, at); err != nil {
		return nil, c.target.wrapError("write", name, err)
	}
	return &ltx.FileInfo{Level: level, MinTXID: minTXID, MaxTXID: maxTXID, Size: counted.n, CreatedAt: at}, nil
}

func (c replicaClient) DeleteLTXFiles(ctx context.Context, files []*ltx.FileInfo) error {
	names := make([]string, len(files))
	for i, f := range files {
		names[i] = c.fileName(f.Level, f.MinTXID, f.MaxTXID)
	}
	return c.target.Delete(ctx, names...)
}

func (c replicaClient) DeleteAll(ctx context.Context) error { return c.target.DeleteAll(ctx) }

// countingReader counts the bytes that are read from r.
type countingReader struct {
	r io.Reader
	n int64
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.n += int64(n)
	return n, err
}

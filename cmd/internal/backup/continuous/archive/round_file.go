package archive

import (
	"context"
	"io"

	"github.com/benbjohnson/litestream"
	"github.com/superfly/ltx"

	"holon/modules/runtime/db/sqlite"
)

// EncodeChanges writes a module's file of one round (batch of changed pages) to w, in Litestream's LTX format.
func EncodeChanges(w io.Writer, changes sqlite.Changes, round PointInTime, writerID uint64) error {
	e, err := ltx.NewEncoder(w)
	if err != nil {
		return err
	}
	err = e.EncodeHeader(ltx.Header{
		Version: ltx.Version, Flags: ltx.HeaderFlagNoChecksum, PageSize: uint32(changes.PageSize), Commit: changes.Pages,
		MinTXID: round.TXID, MaxTXID: round.TXID, Timestamp: round.At.UnixMilli(), NodeID: writerID,
	})
	if err != nil {
		return err
	}
	if err := changes.Each(func(n uint32, page []byte) error { return e.EncodePage(ltx.PageHeader{Pgno: n}, page) }); err != nil {
		return err
	}
	return e.Close()
}

// WriteChangesFile uploads a file with one batch of a module's changed pages. The file of transaction 1 is the full copy, and goes to
// Litestream's snapshot level.
func WriteChangesFile(ctx context.Context, replica litestream.ReplicaClient, id ltx.TXID, file io.Reader) (*ltx.FileInfo, error) {
	level := 0
	if id == 1 {
		level = litestream.SnapshotLevel
	}
	return replica.WriteLTXFile(ctx, level, id, id, file)
}

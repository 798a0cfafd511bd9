package archive

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"slices"
	"time"

	"github.com/benbjohnson/litestream"
	"github.com/superfly/ltx"
)

// DamagedError means that the requested point in time cannot be restored, because a backup file is missing or damaged.
type DamagedError struct {
	Address, Reason string
	// LastIntact is the newest earlier point in time that can be restored from intact files. It is zero if there is none.
	LastIntact time.Time
}

func (e *DamagedError) Error() string {
	return fmt.Sprintf("backup %s is damaged: %s", e.Address, e.Reason)
}

// newDamagedError returns a *DamagedError with the given reason. It searches backwards for the newest point in time whose files are
// intact, and puts that time in LastIntact.
func (p *RestorePoint) newDamagedError(ctx context.Context, reason string) error {
	e := &DamagedError{Address: p.Generation.Address(), Reason: reason}
	generations := p.history.Generations
	for _, g := range generations[slices.IndexFunc(generations, p.Generation.hasSameID):] {
		x, err := p.index, error(nil)
		if !g.hasSameID(p.Generation) {
			var earlier *RestorePoint
			if earlier, err = p.history.newRestorePoint(ctx, g, p.notAfter); err == nil {
				x = earlier.index
			}
		}
		if err == nil {
			e.LastIntact, err = x.newestIntactTime(ctx, p.notAfter)
		}
		if err != nil {
			e.Reason += fmt.Sprintf(" (the search for an earlier instant failed: %v)", err)
		}
		if err != nil || !e.LastIntact.IsZero() {
			break
		}
	}
	return e
}

// explainHeaderError returns a *DamagedError if err means that a backup file's header is invalid or truncated. It returns other
// errors, such as a network failure, unchanged.
func (p *RestorePoint) explainHeaderError(ctx context.Context, err error) error {
	if !errors.Is(err, ltx.ErrInvalidFile) && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, io.EOF) {
		return err
	}
	return p.newDamagedError(ctx, err.Error())
}

// newestIntactTime returns the newest time up to notAfter that can be restored from files with valid checksums. It returns zero if there
// is none.
func (x *ltxIndex) newestIntactTime(ctx context.Context, notAfter time.Time) (time.Time, error) {
	intact := map[string]bool{}
	for ids := x.restorableTXIDs(); len(ids) > 0; {
		id := ids[len(ids)-1]
		problems, err := x.dropDamagedFiles(ctx, id, intact)
		if err != nil {
			return time.Time{}, err
		}
		if len(problems) == 0 {
			i, err := x.readPointInTime(ctx, id)
			if err == nil && !notAfter.IsZero() && i.At.After(notAfter) {
				if i, err = x.findPointInTime(ctx, notAfter); err == nil && i.TXID < id {
					ids = slices.DeleteFunc(ids, func(other ltx.TXID) bool { return other > i.TXID })
					continue
				}
			}
			return i.At, err
		}
		ids = slices.DeleteFunc(x.restorableTXIDs(), func(other ltx.TXID) bool { return other > id })
	}
	return time.Time{}, nil
}

// dropDamagedFiles verifies the files that a restore to transaction id needs, and removes the damaged files from the index. It returns
// a description of each damaged file.
//
// The set intact caches the files that have passed, so that no file is verified twice. The error is fs.ErrNotExist if a file was
// deleted after it was listed.
func (x *ltxIndex) dropDamagedFiles(ctx context.Context, id ltx.TXID, intact map[string]bool) (problems []string, err error) {
	for _, module := range x.modules {
		client := x.replicaClient(module, func(int) {})
		plan, err := litestream.CalcRestorePlan(ctx, client, id, time.Time{}, slog.New(slog.DiscardHandler))
		if err != nil {
			return nil, err
		}
		for _, f := range plan {
			name := describeFile(module, f)
			if intact[name] {
				continue
			}
			damage, err := verifyFile(ctx, client, f)
			if err != nil {
				return nil, err
			}
			if intact[name] = damage == nil; damage != nil {
				x.damagedFiles[name], problems = true, append(problems, fmt.Sprintf("file %s: %v", name, damage))
				x.files[module] = slices.DeleteFunc(slices.Clone(x.files[module]), func(other *ltx.FileInfo) bool { return other == f })
			}
		}
	}
	return problems, nil
}

// verifyFile reads a whole backup file and verifies its content. damage describes invalid content, and err is a failure to read the
// file.
func verifyFile(ctx context.Context, client litestream.ReplicaClient, f *ltx.FileInfo) (damage, err error) {
	r, err := client.OpenLTXFile(ctx, f.Level, f.MinTXID, f.MaxTXID, 0, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = r.Close() }() // the file is only read
	d := ltx.NewDecoder(bufio.NewReader(WithReadErrorCallback(r, func(failure error) { err = failure })))
	if damage = d.Verify(); damage == nil && (d.Header().MinTXID != f.MinTXID || d.Header().MaxTXID != f.MaxTXID) {
		damage = fmt.Errorf("it has the transactions %s to %s", d.Header().MinTXID, d.Header().MaxTXID)
	}
	return damage, err
}

// WithReadErrorCallback returns a reader that calls onFailure whenever a read from r fails. A caller uses it to distinguish a failing
// source from invalid content.
func WithReadErrorCallback(r io.ReadCloser, onFailure func(error)) io.ReadCloser {
	return errorCallbackReader{r, onFailure}
}

type errorCallbackReader struct {
	io.ReadCloser
	onFailure func(error)
}

func (r errorCallbackReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	if err != nil && err != io.EOF { // a wrapped EOF counts as a failure
		r.onFailure(err)
	}
	return n, err
}

// isFileDeletedError reports whether err means that files were deleted after they were listed. A running node deletes files after it has
// merged them.
func isFileDeletedError(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, litestream.ErrTxNotAvailable)
}

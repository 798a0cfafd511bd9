package telemetry

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
)

// AuditKey is the key of the log attribute that marks an entry for the audit log. The attribute's value is the kind of event, such as
// "join". The entry must have level info or higher. It is then audited even if the current log level hides it.
const AuditKey = "audit"

const (
	// AuditFile is the name of the audit log in the node's folder.
	AuditFile = "audit.jsonl"
	// The file is rotated before it exceeds maxAuditFileSize bytes. maxRotatedAuditFiles older files are kept.
	maxAuditFileSize     = 10 << 20
	maxRotatedAuditFiles = 5
)

// AuditLog is a node's audit log, a file of JSON lines in the node's folder. Entries before Open and after Close are dropped.
type AuditLog struct {
	// log formats the entries and calls Write. It is nil while the audit log is closed.
	log atomic.Pointer[slog.JSONHandler]

	mu   sync.Mutex
	path string
	file *os.File
	size int64
}

// Open opens the audit file in folder, and begins to record entries.
func (a *AuditLog) Open(folder string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.path = filepath.Join(folder, AuditFile)
	if err := a.reopen(); err != nil {
		return fmt.Errorf("cannot open the audit log: %w", err)
	}
	a.log.Store(slog.NewJSONHandler(a, &slog.HandlerOptions{ReplaceAttr: formatJSONAttr}))
	return nil
}

// reopen opens the file for appending, and creates it if necessary. The caller holds mu.
func (a *AuditLog) reopen() error {
	f, err := os.OpenFile(a.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return errors.Join(err, f.Close())
	}
	a.file, a.size = f, info.Size()
	return nil
}

// Close stops recording entries and closes the file.
func (a *AuditLog) Close() error {
	a.log.Store(nil)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.file == nil {
		return nil
	}
	return a.file.Close()
}

// Write appends one formatted entry. It first rotates the file if the entry would not fit.
func (a *AuditLog) Write(record []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.file == nil { // the last rotation could not open a new file
		if err := a.reopen(); err != nil {
			return 0, err
		}
	}
	if a.size > 0 && a.size+int64(len(record)) > maxAuditFileSize {
		if err := a.rotate(); err != nil {
			return 0, err
		}
	}
	n, err := a.file.Write(record)
	a.size += int64(n)
	return n, err
}

// rotate renames the file to audit.jsonl.1, shifts the older files by one, and opens a new file. The caller holds mu.
func (a *AuditLog) rotate() error {
	err := a.file.Close()
	a.file = nil
	for n := maxRotatedAuditFiles; n > 0; n-- {
		from := a.path
		if n > 1 {
			from = fmt.Sprintf("%s.%d", a.path, n-1)
		}
		if renameErr := os.Rename(from, fmt.Sprintf("%s.%d", a.path, n)); !errors.Is(renameErr, fs.ErrNotExist) {
			err = errors.Join(err, renameErr)
		}
	}
	return errors.Join(err, a.reopen())
}

// AuditHandler is a slog.Handler that also writes entries with [AuditKey] to the audit log.
type AuditHandler struct {
	slog.Handler
	Audit *AuditLog
	// attrs are the attributes from WithAttrs, which a slog.Record does not contain.
	attrs []slog.Attr
}

func (h AuditHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return l >= slog.LevelInfo && h.Audit.log.Load() != nil || h.Handler.Enabled(ctx, l)
}

func (h AuditHandler) Handle(ctx context.Context, r slog.Record) (err error) {
	if auditLog := h.Audit.log.Load(); auditLog != nil {
		r.Attrs(func(a slog.Attr) bool {
			if a.Key != AuditKey {
				return true
			}
			err = auditLog.WithAttrs(h.attrs).Handle(ctx, r)
			return false
		})
	}
	if h.Handler.Enabled(ctx, r.Level) {
		err = errors.Join(err, h.Handler.Handle(ctx, r))
	}
	return err
}

func (h AuditHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return AuditHandler{h.Handler.WithAttrs(attrs), h.Audit, append(h.attrs[:len(h.attrs):len(h.attrs)], attrs...)}
}

func (h AuditHandler) WithGroup(name string) slog.Handler {
	return AuditHandler{h.Handler.WithGroup(name), h.Audit, h.attrs}
}

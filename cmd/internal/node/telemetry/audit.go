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

// AuditKey is the attribute of lines of the log that are kept in the audit log too, also where the log's level leaves them out: who
// joined, was refused or commanded what. Its value says what kind it is. Such lines have level info or more.
const AuditKey = "audit"

const (
	AuditFile = "audit.jsonl"
	// maxAuditFileSize is how large the file gets, in bytes, and maxRotatedAuditFiles how many full ones are kept.
	maxAuditFileSize     = 10 << 20
	maxRotatedAuditFiles = 5
)

// Audit is the audit log of a node, in its folder. Before it is opened nothing is kept.
type Audit struct {
	log atomic.Pointer[slog.JSONHandler]

	mu   sync.Mutex
	path string
	file *os.File
	size int64
}

// Open begins to keep lines.
func (a *Audit) Open(folder string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.path = filepath.Join(folder, AuditFile)
	if err := a.reopen(); err != nil {
		return fmt.Errorf("cannot open the audit log: %w", err)
	}
	a.log.Store(slog.NewJSONHandler(a, &slog.HandlerOptions{ReplaceAttr: formatJSONAttr}))
	return nil
}

func (a *Audit) reopen() error {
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

// Close stops keeping lines and closes the file.
func (a *Audit) Close() error {
	a.log.Store(nil)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.file == nil {
		return nil
	}
	return a.file.Close()
}

// Write adds a line.
func (a *Audit) Write(record []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.file == nil { // the last attempt has failed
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

// rotate begins a new file.
func (a *Audit) rotate() error {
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

// AuditHandler is a log whose marked lines go to the audit log as well.
type AuditHandler struct {
	slog.Handler
	Audit *Audit
	// attrs are those of the logger, which its lines do not have themselves.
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

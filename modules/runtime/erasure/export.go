package erasure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"syscall"
	"time"

	"holon/modules/runtime/erasure/records"
	"holon/modules/runtime/erasure/tenantrows"
	"holon/modules/runtime/erasure/tenantwork"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/keyscope"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// A page of an export has about pageBytes. One large row can make it longer than a reply may be, and it then travels in parts of
// maxReplyBytes.
const (
	pageBytes     = 1 << 20
	maxReplyBytes = 2 << 20
)

// Position is a place in an export. The zero value is both its beginning and its end.
type Position struct {
	Module string `json:"module,omitempty"`
	// Cursor is that of tenantrows.Export.
	Cursor string `json:"cursor,omitempty"`
	// Offset is how many bytes of the page at Cursor were sent. Checksum is then that of the page, which is read again for each part.
	Offset   int    `json:"offset,omitempty"`
	Checksum uint32 `json:"checksum,omitempty"`
}

// ExportPage returns the bytes of a tenant's export that follow a position. They may be empty, and need not end with a line.
func (e *Eraser) ExportPage(ctx context.Context, tenant string, from Position) (lines []byte, next Position, err error) {
	if err := e.validate(ctx, tenant); err != nil {
		return nil, next, err
	}
	req := request{Operation: opCheck, Erasure: records.Erasure{Tenant: tenant}, Position: from}
	if from == (Position{}) { // fail before the first byte, if possible
		checks := e.hub.callAll(ctx, e.caller, req)
		if err := cmp.Or(refusalOf(checks), firstError(checks)); err != nil {
			return nil, next, err
		}
		if mergeResults(checks).Export == records.ExportOver {
			return nil, next, exportOverError(tenant)
		}
	}
	i := slices.Index(e.hub.modules, cmp.Or(from.Module, e.hub.modules[0]))
	if i < 0 {
		return nil, next, status.New(status.Invalid, "", "the program has no module %.80q with a database", from.Module)
	}
	req.Operation = opExport
	res := e.hub.call(ctx, e.caller, e.hub.modules[i], req)
	if res.err == nil && res.Next == (Position{}) && i+1 < len(e.hub.modules) {
		res.Next.Module = e.hub.modules[i+1]
	}
	return res.Lines, res.Next, res.err
}

// Export writes a tenant's rows in all modules to w, and flushes it.
func (e *Eraser) Export(ctx context.Context, tenant string, w io.Writer) error {
	return CopyPages(w, func(from Position) ([]byte, Position, error) { return e.ExportPage(ctx, tenant, from) })
}

// CopyPages writes all pages of an export to w. It then flushes w, and syncs it if it is a file.
func CopyPages(w io.Writer, page func(from Position) (lines []byte, next Position, err error)) error {
	for from := (Position{}); ; {
		lines, next, err := page(from)
		if err != nil {
			return err
		}
		if _, err := w.Write(lines); err != nil {
			return fmt.Errorf("write the export: %w", err)
		}
		if next == (Position{}) {
			break
		}
		from = next
	}
	if err := flush(w); err != nil {
		return fmt.Errorf("flush the export: %w", err)
	}
	return nil
}

func flush(w io.Writer) error {
	switch w := w.(type) {
	case interface{ Sync() error }:
		if err := w.Sync(); !errors.Is(err, syscall.EINVAL) && !errors.Is(err, errors.ErrUnsupported) { // as for a pipe
			return err
		}
	case interface{ FlushError() error }:
		return w.FlushError()
	case interface{ Flush() error }:
		return w.Flush()
	case interface{ Flush() }:
		w.Flush()
	}
	return nil
}

var closingPoll = wake.Backoff{Min: 10 * time.Millisecond, Max: time.Second}

// ExportAndErase closes a tenant, waits until its work has ended, exports its rows, and then lets the erasure go on.
func (e *Eraser) ExportAndErase(ctx context.Context, tenant string, w io.Writer) (Report, error) {
	if keyscope.InJob(ctx) || callctx.CauseOf(ctx) != "" {
		return Report{}, status.New(status.Internal, "export_in_job",
			"ExportAndErase waits for the tenant's jobs and steps, so it cannot run in one: "+
				"call it from a request or a worker, or call Export and Erase")
	}
	report, err := e.Request(ctx, Request{Tenant: tenant, Export: AwaitExport})
	for polls := 0; err == nil && report.AwaitsClosing(); polls++ {
		if err := wake.Sleep(ctx, closingPoll.Delay(polls)); err != nil {
			return Report{}, status.New(status.CodeOf(err), "", "the export has not begun: %s", strings.Join(report.WaitingFor, "; "))
		}
		report, err = e.Report(ctx, tenant)
	}
	if err != nil {
		return Report{}, err
	}
	if err := e.Export(ctx, tenant, w); err != nil {
		return Report{}, err
	}
	return e.Request(ctx, Request{Tenant: tenant, Export: ExportWritten})
}

// AwaitsClosing reports whether the tenant's rows may still change, so that an export must wait.
func (r Report) AwaitsClosing() bool { return r.State == stateChecking || r.State == stateClosing }

func exportOverError(tenant string) error {
	return status.New(status.NotFound, "tenant_erased", "the tenant %s cannot be exported, because its erasure has gone too far", tenant)
}

// exportPage returns a part of the module's rows. It looks at the record last, so it fails if a row may have been deleted meanwhile.
func (p *Participant) exportPage(ctx context.Context, tenant string, from Position) (lines []byte, next Position, err error) {
	page, cursor, err := tenantrows.Export(tenantwork.Exempt(ctx), p.db, tenant, from.Cursor, pageBytes)
	if err != nil {
		return nil, next, err
	}
	r, err := p.store.Find(ctx, tenant)
	if err != nil {
		return nil, next, err
	}
	if r.Export == records.ExportOver {
		return nil, next, exportOverError(tenant)
	}
	checksum := crc32.ChecksumIEEE(page)
	if from.Offset != 0 && (from.Checksum != checksum || from.Offset < 0 || from.Offset > len(page)) {
		return nil, next, status.New(status.Conflict, "export_changed", "a large row has changed while it was exported: export again")
	}
	lines = page[from.Offset:]
	switch {
	case len(lines) > maxReplyBytes:
		return lines[:maxReplyBytes], Position{p.module, from.Cursor, from.Offset + maxReplyBytes, checksum}, nil
	case cursor != "":
		return lines, Position{Module: p.module, Cursor: cursor}, nil
	}
	return lines, next, nil
}

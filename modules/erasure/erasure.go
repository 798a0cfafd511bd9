// Package erasure erases a tenant from all modules of the program, and exports its rows. docs/erasure.md is the guide.
//
// Any constructor of a module with a database can take an [*Eraser]. Its methods act on the tenant of their context. They check no user's
// rights, so check them first. Call them outside of a transaction.
package erasure

import (
	"context"
	"io"
	"time"

	"holon/modules/runtime/erasure"
)

// Eraser erases and exports tenants. It is safe for concurrent use.
type Eraser erasure.Eraser

// Status is the state of an erasure.
type Status struct {
	// IsComplete is true if every module has confirmed that the tenant's data is gone.
	IsComplete bool
	// WaitingFor has a sentence for an operator about each thing that the erasure waits for.
	WaitingFor []string
	// CompletedAt is zero unless IsComplete is true.
	RequestedAt, CompletedAt time.Time
}

// Erase requests the erasure of the tenant, and returns once that is recorded. The erasure then goes on by itself, and cannot be undone.
// Calling Erase again changes nothing.
//
// The modules may refuse the tenant before Erase returns, so make it the last thing that you do for the tenant.
//
// It fails with status.Conflict, and records nothing, if the owner of a table is unclear, or if the export of an earlier
// [Eraser.ExportAndErase] is still missing.
func (e *Eraser) Erase(ctx context.Context) (Status, error) {
	tenant, err := (*erasure.Eraser)(e).TenantOf(ctx)
	if err != nil {
		return Status{}, err
	}
	return statusOf((*erasure.Eraser)(e).Request(ctx, erasure.Request{Tenant: tenant}))
}

// ExportAndErase is like [Eraser.Erase], but first writes the tenant's final rows to w, as [Eraser.Export] does. If it fails after the
// modules have closed the tenant, nothing is deleted until you call it again.
//
// It waits for the tenant's running jobs and steps, so it refuses to run in any job or step.
func (e *Eraser) ExportAndErase(ctx context.Context, w io.Writer) (Status, error) {
	tenant, err := (*erasure.Eraser)(e).TenantOf(ctx)
	if err != nil {
		return Status{}, err
	}
	return statusOf((*erasure.Eraser)(e).ExportAndErase(ctx, tenant, w))
}

// Export writes the rows that an erasure would delete to w, as JSON Lines. It then calls the method Sync or Flush of w, if w has one. The
// tenant goes on working, so the result is no snapshot.
//
// It fails with status.Unavailable if a module is down, and with status.NotFound once an erasure may have deleted rows.
func (e *Eraser) Export(ctx context.Context, w io.Writer) error {
	tenant, err := (*erasure.Eraser)(e).TenantOf(ctx)
	if err != nil {
		return err
	}
	return (*erasure.Eraser)(e).Export(ctx, tenant, w)
}

// Status asks all modules for the state of the tenant's erasure. It fails with status.NotFound if none was requested.
func (e *Eraser) Status(ctx context.Context) (Status, error) {
	tenant, err := (*erasure.Eraser)(e).TenantOf(ctx)
	if err != nil {
		return Status{}, err
	}
	return statusOf((*erasure.Eraser)(e).Report(ctx, tenant))
}

func statusOf(r erasure.Report, err error) (Status, error) {
	isComplete := r.State == erasure.StateComplete
	return Status{IsComplete: isComplete, WaitingFor: r.WaitingFor, RequestedAt: r.RequestedAt, CompletedAt: r.CompletedAt}, err
}

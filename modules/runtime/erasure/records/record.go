// Package records keeps one module's record of each erased tenant, in the table holon_erasures. Package erasure acts on the records.
//
// The numbers of [Step] and [Export], and the JSON of [Record], are stored and sent to other nodes, so they must not change.
package records

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"time"
)

// Step is a step of an erasure. No module begins one before all modules have done the step before.
type Step int

// These are the steps, in order. Complete needs no work.
const (
	Check Step = iota + 1
	Close
	RunOnErase
	Delete
	Complete
)

// Export says whether the tenant's rows can be exported. It only grows.
type Export int

const (
	// ExportPossible means that all rows exist, and that the erasure waits for no export.
	ExportPossible Export = iota
	// ExportAwaited keeps the erasure at the step Close.
	ExportAwaited
	// ExportOver means that rows may be gone at any moment.
	ExportOver
)

// Erasure is the state that all modules share. It only moves forward, so copies can be merged in any order. The zero value means that no
// erasure was requested.
type Erasure struct {
	// Tenant is a tenancy.Tenant.ID.
	Tenant string `json:"tenant"`
	// Sweep is 1 at first, and grows each time that all steps must be repeated.
	Sweep int `json:"sweep"`
	// Step is the latest step that the modules may do.
	Step   Step   `json:"step"`
	Export Export `json:"export"`
	// The times are in milliseconds since 1970.
	RequestedAt int64 `json:"requested_at"`
	CompletedAt int64 `json:"completed_at"`
}

// Exists reports whether an erasure was requested.
func (e Erasure) Exists() bool { return e.Sweep > 0 }

// IsClosed reports whether the modules must refuse the tenant.
func (e Erasure) IsClosed() bool { return e.Step >= Close }

// AwaitsExport reports whether only an export keeps the erasure from its next step, once the tenant is closed everywhere.
func (e Erasure) AwaitsExport() bool { return e.Step == Close && e.Export == ExportAwaited }

// Merge returns the state that follows from two copies.
func (e Erasure) Merge(other Erasure) Erasure {
	if cmp.Or(cmp.Compare(e.Sweep, other.Sweep), cmp.Compare(e.Step, other.Step), cmp.Compare(e.CompletedAt, other.CompletedAt)) < 0 {
		e, other = other, e
	}
	if other.Exists() {
		e.Export = max(e.Export, other.Export)
		e.RequestedAt = min(e.RequestedAt, other.RequestedAt)
	}
	return e
}

// Next returns the state after all modules have done e.Step.
func (e Erasure) Next(now time.Time) Erasure {
	if e.Step == Complete || e.AwaitsExport() {
		return e
	}
	e.Step++
	if e.Step > Close {
		e.Export = ExportOver
	}
	if e.Step == Complete {
		e.CompletedAt = now.UnixMilli()
	}
	return e
}

// Again returns the state in which all modules repeat the steps. The tenant must be closed, and stays so.
func (e Erasure) Again() Erasure {
	e.Sweep++
	e.Step = Close
	e.CompletedAt = 0
	return e
}

// Checksum is a hash of e. The sum of such hashes tells two lists apart.
func (e Erasure) Checksum() int64 {
	return checksum(e.Tenant, e.Sweep, e.Step, e.Export, e.RequestedAt, e.CompletedAt)
}

// Record is an erasure, and how far one module has applied it. It is stored beside the module's rows, so a restore takes both back.
type Record struct {
	Erasure

	// Done is the last step of this sweep that the module has done.
	Done        Step  `json:"done"`
	DeletedRows int64 `json:"deleted_rows"`
	// ClosedBy and ClaimedBy hold IDs of leases on PostgreSQL. ClosedBy lists the replicas that have done the step Close, separated by
	// spaces. ClaimedBy is the replica that does a later step now.
	ClosedBy  string `json:"-"`
	ClaimedBy string `json:"-"`
}

// Learn merges a copy of the erasure into r.
func (r *Record) Learn(e Erasure) {
	merged := r.Merge(e)
	if merged.Sweep != r.Sweep {
		*r = Record{ClaimedBy: r.ClaimedBy}
	}
	r.Erasure = merged
}

// HasWork reports whether the module may do its next step.
func (r Record) HasWork() bool { return r.Done < min(r.Step, Delete) }

// IsFinished reports whether the module has nothing left to do or to wait for.
func (r Record) IsFinished() bool { return r.Step == Complete && !r.HasWork() }

// Checksum is like [Erasure.Checksum], for all fields.
func (r Record) Checksum() int64 {
	return checksum(r.Erasure.Checksum(), r.Done, r.DeletedRows, r.ClosedBy, r.ClaimedBy)
}

func checksum(fields ...any) int64 { return int64(crc32.ChecksumIEEE(fmt.Appendln(nil, fields...))) }

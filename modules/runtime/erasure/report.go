package erasure

import (
	"fmt"
	"slices"
	"time"

	"holon/modules/runtime/erasure/records"
	"holon/transport/status"
)

// Report describes an erasure to an operator.
type Report struct {
	Tenant string `json:"tenant"`
	// State is checking, closing, exporting, deleting or complete. It is unconfirmed if the erasure was completed, and a module cannot say
	// whether it has been restored since.
	State string `json:"state"`
	// WaitingFor has a sentence for each thing that keeps the erasure from its next step.
	WaitingFor  []string  `json:"waiting_for,omitempty"`
	RequestedAt time.Time `json:"requested_at"`
	CompletedAt time.Time `json:"completed_at,omitzero"`
	// DeletedRows counts the rows of the latest sweep, by module. It lacks those of an attempt that was interrupted.
	DeletedRows map[string]int64 `json:"deleted_rows"`
}

// These are the values of Report.State. In stateExporting, the tenant is closed and idle in all modules.
const (
	stateChecking    = "checking"
	stateClosing     = "closing"
	stateExporting   = "exporting"
	stateDeleting    = "deleting"
	stateUnconfirmed = "unconfirmed"
	StateComplete    = "complete"
)

// mergeResults returns the latest state that any module has reported.
func mergeResults(results []result) (e records.Erasure) {
	for _, res := range results {
		if res.err == nil {
			e = e.Merge(res.Entry.Erasure)
		}
	}
	return e
}

// hasDoneStep reports whether a module is known to have done all that e allows.
func (res result) hasDoneStep(e records.Erasure) bool {
	r := res.Entry.Record
	r.Learn(e)
	return res.err == nil && !r.HasWork()
}

// newReport combines the results of all modules for an erasure that exists.
func newReport(results []result) Report {
	e := mergeResults(results)
	report := Report{Tenant: e.Tenant, RequestedAt: time.UnixMilli(e.RequestedAt).UTC(), DeletedRows: make(map[string]int64)}
	for _, res := range results {
		switch {
		case res.err != nil:
			report.WaitingFor = append(report.WaitingFor, status.From(res.err).Message)
		case res.hasDoneStep(e):
		case res.Entry.Activity != "":
			report.WaitingFor = append(report.WaitingFor, fmt.Sprintf("module %s %s", res.module, res.Entry.Activity))
		default:
			report.WaitingFor = append(report.WaitingFor, fmt.Sprintf("module %s has not begun the step", res.module))
		}
		if res.err == nil && res.Entry.Sweep == e.Sweep && res.Entry.Done == records.Delete {
			report.DeletedRows[res.module] = res.Entry.DeletedRows
		}
	}
	report.State = stateOf(e, results)
	if e.Export == records.ExportAwaited {
		report.WaitingFor = append(report.WaitingFor, "the export that was requested has not been written")
	}
	if report.State == StateComplete {
		report.CompletedAt = time.UnixMilli(e.CompletedAt).UTC()
	}
	return report
}

func stateOf(e records.Erasure, results []result) string {
	isStepDone := !slices.ContainsFunc(results, func(res result) bool { return !res.hasDoneStep(e) })
	hasBusyModule := slices.ContainsFunc(results, func(res result) bool { return res.err == nil && !res.hasDoneStep(e) })
	switch {
	case e.Step == records.Check:
		return stateChecking
	case e.AwaitsExport() && isStepDone:
		return stateExporting
	case e.Step == records.Close:
		return stateClosing
	case e.Step < records.Complete || hasBusyModule:
		return stateDeleting
	case !isStepDone:
		return stateUnconfirmed
	}
	return StateComplete
}

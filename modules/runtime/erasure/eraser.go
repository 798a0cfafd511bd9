package erasure

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"holon/modules/runtime/erasure/records"
	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

// Eraser requests erasures and reports on them, for one module or for an operator.
type Eraser struct {
	hub    *Hub
	caller contract.Caller
}

// ExportChoice says what a request does about the export.
type ExportChoice string

const (
	// WithoutExport is refused if an earlier request has asked for an export that is still missing.
	WithoutExport ExportChoice = ""
	// AwaitExport closes the tenant, and deletes nothing until a request with ExportWritten or SkipExport.
	AwaitExport   ExportChoice = "await"
	ExportWritten ExportChoice = "written"
	SkipExport    ExportChoice = "skip"
)

// Request asks for an erasure, or changes one that exists.
type Request struct {
	Tenant string       `json:"tenant"`
	Export ExportChoice `json:"export,omitempty"`
	// SweepsAgain repeats all steps of an erasure that is complete.
	SweepsAgain bool `json:"sweeps_again,omitempty"`
	// NeedsRows refuses a new erasure if no module has a row of the tenant, because the ID is then probably mistyped.
	NeedsRows bool `json:"needs_rows,omitempty"`
}

// These are the reasons of errors for which a command has a remedy.
const (
	ReasonExportPending = "export_pending"
	ReasonNoRows        = "tenant_has_no_rows"
)

// TenantOf returns the ID of the one tenant of ctx.
func (e *Eraser) TenantOf(ctx context.Context) (string, error) {
	if e.hub.tenant.Name == "" {
		return "", errNoTenants
	}
	tenant := tenancy.Name(e.hub.tenant.Name).Of(ctx)
	if tenant.ID == "" || !e.hub.tenant.IsIn(ctx) {
		return "", status.New(status.Internal, tenancy.MissingReason,
			"an erasure or export needs one tenant, but the context has no value %s of the type %v: name the tenant with ContextValue.With",
			e.hub.tenant.Name, e.hub.tenant.Type)
	}
	return tenant.ID, nil
}

var errNoTenants = status.New(status.Conflict, "no_tenants",
	"this program has no tenants: it lacks modules.Tenant, or a module with a database")

// validate rejects a use of the eraser that cannot work.
func (e *Eraser) validate(ctx context.Context, tenant string) error {
	if len(e.hub.modules) == 0 {
		return errNoTenants
	}
	if callctx.InTransaction(ctx) {
		return status.New(status.Internal, "in_transaction", "an Eraser calls all modules, so use it outside of a transaction, as in a job")
	}
	_, err := parseTenant(e.hub.tenant, tenant)
	return err
}

// Request checks all modules that it can reach, and records the erasure in them. The modules then go on by themselves. If a module refuses,
// nothing is recorded.
func (e *Eraser) Request(ctx context.Context, req Request) (Report, error) {
	if err := e.validate(ctx, req.Tenant); err != nil {
		return Report{}, err
	}
	checks := e.hub.callAll(ctx, e.caller, request{Operation: opCheck, Erasure: records.Erasure{Tenant: req.Tenant}})
	if err := refusalOf(checks); err != nil {
		return Report{}, err
	}
	erasure, err := req.apply(checks)
	if err != nil {
		return Report{}, err
	}
	results := e.hub.callAll(ctx, e.caller, request{Operation: opMerge, Erasure: erasure})
	if !mergeResults(results).Exists() {
		return Report{}, firstError(results)
	}
	// A module closes the tenant even if it cannot store the step Close, so that step is sent only now that a record exists.
	if erasure.Step == records.Check && firstError(checks) == nil {
		erasure = erasure.Next(time.Now())
		closed := e.hub.callAll(ctx, e.caller, request{Operation: opMerge, Erasure: erasure})
		if mergeResults(closed).Exists() { // otherwise the modules get there by themselves
			results = closed
		}
	}
	return newReport(results), nil
}

// apply returns the erasure that r asks for, given the results of checking all modules.
func (r Request) apply(checks []result) (records.Erasure, error) {
	e := mergeResults(checks)
	haveAllAgreed := firstError(checks) == nil
	if !e.Exists() {
		if r.NeedsRows && haveAllAgreed && !slices.ContainsFunc(checks, func(res result) bool { return res.HasRows }) {
			return e, status.New(status.NotFound, ReasonNoRows, "no module has a row of the tenant %s", r.Tenant)
		}
		e = records.Erasure{Tenant: r.Tenant, Sweep: 1, Step: records.Check, RequestedAt: time.Now().UnixMilli()}
	}
	switch r.Export {
	case WithoutExport:
		if e.Export == records.ExportAwaited {
			return e, status.New(status.Conflict, ReasonExportPending,
				"the erasure of the tenant %s waits for its export, which has not been written: repeat the request with the export", r.Tenant)
		}
	case AwaitExport:
		if e.Export == records.ExportOver {
			return e, exportOverError(r.Tenant)
		}
		e.Export = records.ExportAwaited
	case ExportWritten, SkipExport:
		e.Export = records.ExportOver
	default:
		return e, status.New(status.Invalid, "", "the export must be await, written or skip, not %.40q", r.Export)
	}
	if e.Step == records.Complete && r.SweepsAgain {
		e = e.Again()
	}
	return e, nil
}

// Report returns the state of a tenant's erasure. It fails with status.NotFound if none was requested.
func (e *Eraser) Report(ctx context.Context, tenant string) (Report, error) {
	if err := e.validate(ctx, tenant); err != nil {
		return Report{}, err
	}
	results := e.hub.callAll(ctx, e.caller, request{Operation: opMerge, Erasure: records.Erasure{Tenant: tenant}})
	if mergeResults(results).Exists() {
		return newReport(results), nil
	}
	if !hasReply(results) {
		return Report{}, firstError(results)
	}
	return Report{}, status.New(status.NotFound, "no_erasure", "no erasure of the tenant %s was requested", tenant)
}

// Reports returns the states of all erasures, oldest first.
func (e *Eraser) Reports(ctx context.Context) ([]Report, error) {
	if len(e.hub.modules) == 0 {
		return nil, errNoTenants
	}
	lists := forEachModule(e.hub.modules, func(module string) result { return e.hub.list(ctx, e.caller, module, 0) })
	if !hasReply(lists) {
		return nil, firstError(lists)
	}
	byTenant := make(map[string][]result)
	for i, list := range lists {
		if list.err != nil {
			continue
		}
		for _, entry := range list.Entries {
			if byTenant[entry.Tenant] == nil {
				byTenant[entry.Tenant] = slices.Clone(lists)
			}
			byTenant[entry.Tenant][i].Entry = entry
		}
	}
	reports := []Report{}
	for _, tenant := range slices.Sorted(maps.Keys(byTenant)) {
		reports = append(reports, newReport(byTenant[tenant]))
	}
	slices.SortStableFunc(reports, func(a, b Report) int { return a.RequestedAt.Compare(b.RequestedAt) })
	return reports, nil
}

// refusalOf returns the errors that waiting would not end, as one error with the code of the first.
func refusalOf(results []result) error {
	var refusal *status.Error
	for _, res := range results {
		failure, _ := errors.AsType[*status.Error](res.err)
		switch {
		case failure == nil || failure.Code != status.Conflict && failure.Code != status.PermissionDenied:
		case refusal == nil:
			refusal = failure.WithoutCause()
		default:
			refusal.Message += "; " + failure.Message
		}
	}
	if refusal == nil {
		return nil
	}
	return refusal
}

func hasReply(results []result) bool {
	return slices.ContainsFunc(results, func(res result) bool { return res.err == nil })
}

func firstError(results []result) error {
	for _, res := range results {
		if res.err != nil {
			return res.err
		}
	}
	return nil
}

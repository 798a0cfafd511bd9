// Package audit has the modules between which releases move handlers and tables. In the first release, module audit has a handler with
// waiting events, a schedule and the table receipts. Module archive has only an idle handler.
package audit

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"

	"holon/modules"
	"holon/modules/storage"
	"holon/modules/storage/schedule"
	"holon/transport/contract"
	"holon/transport/events"

	"grants/modules/application"
	"grants/modules/document"
	"grants/release"
)

// Modules declares the modules.
func Modules() []modules.Module {
	changed := application.WasChanged
	handler := modules.On(changed, auditChange)
	takeHandler := modules.TakeHandler("audit.events", changed)
	takeReceipts := modules.TakeTables("audit", "receipts")
	receipts := modules.Handler(modules.HTTP{Prefix: "/receipts/", Handler: newReceiptsHandler})
	report := daily(release.Choose("rename a schedule", "audit.daily_report", "audit.report"))

	audit := declare("audit", "audit").With(receipts, report)
	archive := declare("archive", "archive").With(modules.On(document.WasDiscarded, archiveDocument))
	switch {
	case release.Is("remove a subscriber"):
	case release.Is("turn On into Job"):
		audit = audit.With(modules.Job(changed, auditChange))
	case release.Is("replace On with an unrelated Job"):
		audit = audit.With(modules.Job(changed, tellThePress))
	case release.Is("replace On with a Job that takes it"):
		audit = audit.With(modules.Job(changed, auditChangeInJob), takeHandler)
	case release.Is("rename a subscriber"):
		audit = audit.With(modules.Subscribe(contract.Subscriber{Name: "audit.changes"}, handler))
	case release.Is("move a handler"):
		archive = archive.With(handler, takeHandler)
	case release.Is("move a handler silently"):
		archive = archive.With(handler)
	case release.Is("replace an idle handler"):
		archive = declare("archive", "archive")
		audit = audit.With(handler, modules.On(document.WasDiscarded, auditDocument))
	case release.Is("rename the audit"):
		audit = declare("control", "audit").With(receipts, daily("control.report"), handler, modules.RenamedFrom("audit"))
	case release.Is("rename the audit silently"):
		audit = declare("control", "audit").With(receipts, daily("control.report"), handler)
	case release.Is("cut a module"):
		audit = declare("audit", "audit").With(report)
		ledger := declare("ledger", "ledger").With(receipts, takeReceipts, handler, takeHandler)
		return []modules.Module{audit, archive, ledger}
	case release.Is("merge two modules"):
		return []modules.Module{archive.With(receipts, takeReceipts, handler, takeHandler)}
	default:
		audit = audit.With(handler)
	}
	return []modules.Module{audit, archive}
}

func declare(name, migrationsFolder string) modules.Module {
	return modules.New(contract.Contract{Module: name, Major: 1}, modules.Database(release.Migrations(migrationsFolder)),
		modules.SharedTables("receipts", "boxes", "visits"))
}

func daily(name string) any {
	return modules.Schedules(func() []schedule.Schedule {
		return []schedule.Schedule{{Name: name, Cron: "@every 24h", Run: func(context.Context) error { return nil }}}
	})
}

// auditChange records an event. During the outage, it parks the very first event and lets the others wait.
func auditChange(ctx context.Context, e application.Event, db *sql.DB) error {
	if err := release.Outage(); err != nil {
		if e.ID == 1 && e.Status == application.Draft {
			return events.Permanent(fmt.Errorf("the audit rejects application %d", e.ID))
		}
		return err
	}
	return storage.Transact(ctx, db, func(ctx context.Context) error {
		return release.RecordOnCommit(ctx, "application %d: audited as %s", e.ID, e.Status)
	})
}

// auditChangeInJob is the same work under another name.
func auditChangeInJob(ctx context.Context, e application.Event, db *sql.DB) error {
	return auditChange(ctx, e, db)
}

func tellThePress(_ context.Context, e application.Event) error {
	release.Record("application %d: the press is told", e.ID)
	return nil
}

func archiveDocument(context.Context, document.ID) error { return nil }

func auditDocument(context.Context, document.ID) error { return nil }

// newReceiptsHandler responds with the sum of the receipts, in whichever module has their table.
func newReceiptsHandler(db *sql.DB) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var cents int64
		if err := db.QueryRowContext(r.Context(), `SELECT sum(cents) FROM receipts`).Scan(&cents); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprint(w, cents)
	})
}

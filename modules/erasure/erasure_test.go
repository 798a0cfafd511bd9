package erasure_test

import (
	"bufio"
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/erasure"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

func TestEraseRemovesOneTenantFromAllModules(t *testing.T) {
	eachPlacement(t, func(t *testing.T, mode modulestest.Mode) {
		var log journal
		p := start(t, mode, modulestest.Log(slog.New(slog.NewTextHandler(&log, nil))))
		p.fill()
		_, err := p.visit.eraser.Status(p.as(erased))
		modulestest.Refused(t, err, status.NotFound, "no_erasure")

		requested := p.erase()
		modulestest.Refused(t, p.add(erased, "late"), status.NotFound, "tenant_erased")
		p.requireErased()
		complete := p.status()
		require.Equal(t, requested.RequestedAt, complete.RequestedAt)
		require.NotZero(t, complete.CompletedAt)
		require.Empty(t, complete.WaitingFor)
		require.Equal(t, complete, p.erase(), "a repeated call changes nothing")
		require.Equal(t, 1, strings.Count(strings.Join(log.all(), ""), "the erasure of a tenant is complete"))

		p.Restart(t, "visit")
		modulestest.Refused(t, p.add(erased, "late"), status.NotFound, "tenant_erased")
		require.NoError(t, p.add(kept, "new"))
	})
}

// withUnclearOwner returns a module whose table of the tenants' rows has a dependant that is shared.
func withUnclearOwner(db **sql.DB) modules.Module {
	const tables = notesTable + `
CREATE UNIQUE INDEX notes_by_text ON notes (clinic, text);
CREATE TABLE stars (clinic bigint, note text, FOREIGN KEY (clinic, note) REFERENCES notes (clinic, text) ON DELETE CASCADE);`
	return modules.New(contract.Contract{Module: "review"}, modules.SharedTables("stars"), fx.Populate(db),
		modules.Database(fstest.MapFS{"1_stars.sql": {Data: []byte(tables)}}))
}

func TestRefusalChangesNothing(t *testing.T) {
	t.Parallel()
	p := start(t, modulestest.InProcess, withUnclearOwner(new(*sql.DB)))
	p.fill()
	_, err := p.visit.eraser.Erase(p.as(erased))
	require.Regexp(t, "^module review: .*stars", modulestest.Refused(t, err, status.Conflict, "unclear_owner").Message)
	_, err = p.visit.eraser.Status(p.as(erased))
	modulestest.Refused(t, err, status.NotFound, "no_erasure")
	require.NoError(t, p.add(erased, "still open"))
}

func TestRequestThatNoModuleRecordsLeavesTheTenantOpen(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := start(t, onPostgres)
	for _, module := range []running{p.visit, p.bill} {
		p.execForAll(module, `ALTER TABLE holon_erasures ADD CONSTRAINT no_writes CHECK (false)`)
	}
	_, err := p.visit.eraser.Erase(p.as(erased))
	require.ErrorContains(t, err, "no_writes")
	p.fill()
	p.requireNotes("kept", "secret")
}

// Release 0.6 refuses a database if holon_needs has a part that it does not know.
func TestFirstErasureLocksOutEarlierReleases(t *testing.T) {
	eachPlacement(t, func(t *testing.T, mode modulestest.Mode) {
		p := start(t, mode)
		p.fill()
		require.Empty(t, p.erasureLocks(p.bill))
		p.erase()
		p.requireErased()
		p.Restart(t, "bill")
		require.Equal(t, []string{"erased tenants"}, p.erasureLocks(p.bill))
		require.Equal(t, []string{"erased tenants"}, p.erasureLocks(p.visit))
	})
}

func TestModuleThatTakesAnEraserExportsFromOtherNodes(t *testing.T) {
	t.Parallel()
	var eraser *erasure.Eraser
	keep := func(e *erasure.Eraser) modules.Runner {
		eraser = e
		return idleRunner{}
	}
	archive := modules.New(contract.Contract{Module: "archive"}, modules.Run(keep),
		modules.Database(fstest.MapFS{"1_notes.sql": {Data: []byte(notesTable)}}))
	p := start(t, modulestest.Wire, archive)
	p.fill()
	var export bytes.Buffer
	require.NoError(t, eraser.Export(p.as(erased), &export))
	require.Equal(t, 2, strings.Count(export.String(), "secret"))
}

type idleRunner struct{}

func (idleRunner) Start(context.Context) error { return nil }
func (idleRunner) Stop()                       {}

func TestErasureWaitsUntilEveryModuleHasAgreed(t *testing.T) {
	eachPlacement(t, func(t *testing.T, mode modulestest.Mode) {
		var review *sql.DB
		p := start(t, mode, withUnclearOwner(&review))
		p.fill()
		p.Withdraw("review")
		p.erase()
		p.awaitWaitingFor("module review cannot be reached")
		p.Restart(t, "visit")
		p.Serve("review")
		p.awaitWaitingFor("stars")
		require.NoError(t, p.add(erased, "still open"))
		p.AwaitEvents(t)
		p.requireNotes("kept", "secret", "still open")

		p.execForAll(running{db: review}, `DROP TABLE stars`)
		p.requireErased()
	})
}

func TestErasureWaitsForARunningStep(t *testing.T) {
	t.Parallel()
	flow := steps.Flow[string]{Name: "bill.collect", Key: wasAdded.Key}
	began, release := make(chan struct{}, 2), make(chan struct{})
	collect := func(r *steps.Run, text string) error {
		return steps.Exec(r, "charge", func(context.Context, contract.Once, string) error {
			began <- struct{}{}
			<-release
			return nil
		}, text, steps.Final())
	}
	var runs *steps.Store
	p := start(t, modulestest.InProcess, modules.Flow(flow, collect), fx.Populate(&runs))
	p.fill()
	require.NoError(t, storage.Transact(p.as(erased), p.bill.db, func(ctx context.Context) error {
		_, err := flow.Start(ctx, runs, "secret")
		return err
	}))
	<-began
	p.erase()
	p.awaitWaitingFor("module bill waits for a transaction, handler, job or step")
	p.requireNotes("kept", "secret")
	close(release)
	p.requireErased()
}

func TestJobErasesItsOwnTenant(t *testing.T) {
	t.Parallel()
	var refusals journal
	p := start(t, modulestest.InProcess, modules.Job(wasAdded, func(ctx context.Context, text string, eraser *erasure.Eraser) error {
		if text != "leave" {
			return nil
		}
		_, err := eraser.ExportAndErase(ctx, io.Discard)
		refusals.add(status.From(err).Name())
		_, err = eraser.Erase(ctx)
		return err
	}))
	p.fill()
	require.NoError(t, p.add(erased, "leave"))
	p.AwaitEvents(t)
	p.requireErased()
	require.Equal(t, []string{"export_in_job"}, refusals.all())
}

func TestEraserRefusesAContextWithoutOneTenant(t *testing.T) {
	t.Parallel()
	p := start(t, modulestest.InProcess)
	otherType, err := contract.ContextValue[string]{Name: clinic.Name}.With(t.Context(), "7")
	require.NoError(t, err)
	for _, ctx := range []context.Context{t.Context(), clinic.All(t.Context()), clinic.None(t.Context()), otherType} {
		_, err := p.visit.eraser.Erase(ctx)
		require.ErrorContains(t, err, "needs one tenant")
	}
	require.ErrorContains(t, storage.Transact(p.as(erased), p.visit.db, func(ctx context.Context) error {
		_, err := p.visit.eraser.Erase(ctx)
		return err
	}), "outside of a transaction")
}

func TestProgramWithoutTenantsHasNoErasures(t *testing.T) {
	t.Parallel()
	var db *sql.DB
	var eraser *erasure.Eraser
	plain := modules.New(contract.Contract{Module: "plain"}, modules.Database(nil), fx.Populate(&db, &eraser))
	modulestest.Start(t, modulestest.InProcess, []modules.Module{plain})
	_, err := eraser.Erase(t.Context())
	modulestest.Refused(t, err, status.Conflict, "no_tenants")
	_, err = db.ExecContext(t.Context(), `DELETE FROM holon_erasures`)
	require.ErrorContains(t, err, "holon_erasures")
}

// brokenWriter accepts all bytes, and then fails to store them.
type brokenWriter struct{ io.Writer }

func (brokenWriter) Sync() error { return errors.New("the disk is full") }

func TestExportComesFirst(t *testing.T) {
	eachPlacement(t, func(t *testing.T, mode modulestest.Mode) {
		p := start(t, mode)
		p.fill()
		_, err := p.visit.eraser.ExportAndErase(p.as(erased), brokenWriter{io.Discard})
		require.ErrorContains(t, err, "the disk is full")
		p.Restart(t, "visit")
		p.awaitWaitingFor("the export that was requested has not been written")
		modulestest.Refused(t, p.add(erased, "late"), status.NotFound, "tenant_erased")
		_, err = p.bill.eraser.Erase(p.as(erased))
		modulestest.Refused(t, err, status.Conflict, "export_pending")
		p.requireNotes("kept", "secret")

		var export bytes.Buffer
		_, err = p.visit.eraser.ExportAndErase(p.as(erased), bufio.NewWriter(&export))
		require.NoError(t, err)
		require.Regexp(t, `^\{.*"bill".*"secret".*\}\n\{.*"visit".*"secret".*\}\n$`, export.String())
		p.requireErased()
		modulestest.Refused(t, p.visit.eraser.Export(p.as(erased), io.Discard), status.NotFound, "tenant_erased")
	})
}

func TestExportHasRowsThatExceedAMessage(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := start(t, modulestest.Wire)
	notes := []string{"first", strings.Repeat("0123456789", 500_000), "last"}
	for _, text := range notes {
		require.NoError(t, addNote(p.as(erased), text, p.bill.db))
	}
	var export strings.Builder
	require.NoError(t, p.visit.eraser.Export(p.as(erased), &export))
	lines := strings.Split(strings.TrimSpace(export.String()), "\n")
	require.Len(t, lines, len(notes))
	for i, text := range notes {
		hasText := strings.Contains(lines[i], `"`+text+`"`) // require.Contains would print megabytes
		require.True(t, hasText, "line %d", i)
	}

	p.Withdraw("bill")
	modulestest.Refused(t, p.visit.eraser.Export(p.as(erased), io.Discard), status.Unavailable, "module_unavailable")
}

func TestOnEraseRunsBeforeAnyRowGoes(t *testing.T) {
	eachPlacement(t, func(t *testing.T, mode modulestest.Mode) {
		var calls journal
		var canSucceed atomic.Bool
		deleteFiles := func(ctx context.Context, db *sql.DB) error {
			if !canSucceed.Load() {
				panic("the file server is down")
			}
			notes, err := readNotes(ctx, db)
			calls.add(fmt.Sprint("bill reads ", notes))
			return err
		}
		shared := modules.New(contract.Contract{Module: "files"}, modules.SharedByTenants(), modules.OnErase(func(ctx context.Context) error {
			tenant, err := clinic.Of(ctx)
			calls.add(fmt.Sprint("files erases ", tenant))
			return err
		}))
		p := start(t, mode, shared, modules.OnErase(deleteFiles))
		p.fill()
		p.erase()
		p.awaitWaitingFor("module bill fails, and tries again: OnErase: panic: the file server is down")
		p.requireNotes("kept", "secret")
		canSucceed.Store(true)
		p.requireErased()
		require.Equal(t, []string{"files erases 7", "bill reads [secret]"}, calls.all())
	})
}

func TestRestoredModuleIsErasedAgain(t *testing.T) {
	t.Parallel()
	backups := map[string]func(*program){
		"from before": func(*program) {},
		"from the middle": func(p *program) {
			_, err := p.visit.eraser.ExportAndErase(p.as(erased), brokenWriter{io.Discard})
			require.ErrorContains(p.t, err, "the disk is full")
		},
	}
	for name, beforeBackup := range backups {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			file := filepath.Join(dir, "visit.db")
			p := start(t, modulestest.InProcess, modulestest.Dir(dir))
			p.fill()
			beforeBackup(p)
			p.Stop()
			backup, err := os.ReadFile(file)
			require.NoError(t, err)

			p = start(t, modulestest.InProcess, modulestest.Dir(dir))
			_, err = p.visit.eraser.ExportAndErase(p.as(erased), io.Discard)
			require.NoError(t, err)
			p.requireErased()
			p.Stop()

			require.NoError(t, os.WriteFile(file, backup, 0o600))
			p = start(t, modulestest.InProcess, modulestest.Dir(dir))
			modulestest.Refused(t, p.add(erased, "late"), status.NotFound, "tenant_erased")
			p.requireErased()
		})
	}
}

// The new module starts first, when no other can be reached.
func TestNewModuleLearnsTheErasures(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	p := start(t, modulestest.Wire, modulestest.Dir(dir))
	p.fill()
	p.erase()
	p.requireErased()
	p.Stop()

	var archive running
	began, release := make(chan struct{}), make(chan struct{})
	added := newModule("archive", &archive, modules.OnErase(func(context.Context) error {
		close(began)
		<-release
		return nil
	}))
	p = start(t, modulestest.Wire, modulestest.Dir(dir), added)
	<-began
	p.awaitWaitingFor("module archive runs its OnErase functions")
	close(release)
	p.requireErased()
	modulestest.Refused(t, addNote(p.as(erased), "late", archive.db), status.NotFound, "tenant_erased")
}

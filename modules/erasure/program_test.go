package erasure_test

import (
	"context"
	"database/sql"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"
	"go.uber.org/goleak"

	"holon/modules"
	"holon/modules/erasure"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/testkit/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// clinic is a tenant that is no string, so its ID is not its value.
var clinic = contract.ContextValue[int64]{Name: "clinic"}

const erased, kept = 7, 8

var wasAdded = contract.Topic[string]{Name: "visit.added", Schema: 1, Key: func(text string) string { return text }}

const notesTable = `-- +holon portable
-- +goose Up
CREATE TABLE notes (clinic bigint NOT NULL DEFAULT CAST(current_setting('app.clinic') AS bigint), text text NOT NULL);
ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON notes USING (clinic = CAST(current_setting('app.clinic') AS bigint));
`

// running holds the values of a module's latest run.
type running struct {
	db     *sql.DB
	outbox *events.Outbox
	eraser *erasure.Eraser
}

// program has the modules visit and bill, which each have a table of notes. bill copies the notes that visit adds.
type program struct {
	*modulestest.Node

	t           *testing.T
	visit, bill running
}

// newModule returns a module with the table of notes, whose values go to r.
func newModule(name string, r *running, parts ...any) modules.Module {
	c := contract.Contract{Module: name, Major: 1}
	if name == "visit" {
		c.Topics = []contract.AnyTopic{wasAdded}
	}
	keep := fx.Invoke(func(db *sql.DB, outbox *events.Outbox, eraser *erasure.Eraser) { *r = running{db, outbox, eraser} })
	database := modules.Database(fstest.MapFS{"1_notes.sql": {Data: []byte(notesTable)}})
	return modules.New(c, append([]any{modules.Tenant(clinic), database, keep}, parts...)...)
}

// start runs the program. parts are further modules, options of modulestest, and parts of the module bill.
func start(t *testing.T, mode modulestest.Mode, parts ...any) *program {
	t.Helper()
	p := &program{t: t}
	var all []modules.Module
	var options []modulestest.Option
	billParts := []any{modules.On(wasAdded, addNote)}
	for _, part := range parts {
		switch part := part.(type) {
		case modules.Module:
			all = append(all, part)
		case modulestest.Option:
			options = append(options, part)
		default:
			billParts = append(billParts, part)
		}
	}
	all = append(all, newModule("visit", &p.visit), newModule("bill", &p.bill, billParts...))
	p.Node = modulestest.Start(t, mode, all, options...)
	return p
}

// eachPlacement runs a test in one process on SQLite, and split on both engines.
func eachPlacement(t *testing.T, test func(*testing.T, modulestest.Mode)) {
	t.Helper()
	t.Parallel()
	for _, mode := range []modulestest.Mode{modulestest.InProcess, modulestest.Wire, modulestest.Wire.OnPostgres()} {
		t.Run(mode.Name, func(t *testing.T) {
			if mode != modulestest.InProcess {
				testenv.Slow(t)
			}
			t.Parallel()
			test(t, mode)
		})
	}
}

func addNote(ctx context.Context, text string, db *sql.DB) error {
	_, err := db.ExecContext(ctx, `INSERT INTO notes (text) VALUES ($1)`, text)
	return err
}

func (p *program) as(tenant int64) context.Context {
	ctx, err := clinic.With(p.t.Context(), tenant)
	require.NoError(p.t, err)
	return ctx
}

func (p *program) add(tenant int64, text string) error {
	return storage.Transact(p.as(tenant), p.visit.db, func(ctx context.Context) error {
		if err := addNote(ctx, text, p.visit.db); err != nil {
			return err
		}
		return p.visit.outbox.Publish(ctx, wasAdded.Fact(text))
	})
}

// fill gives each tenant one note in each module.
func (p *program) fill() {
	p.t.Helper()
	require.NoError(p.t, p.add(erased, "secret"))
	require.NoError(p.t, p.add(kept, "kept"))
	p.AwaitEvents(p.t)
}

func (p *program) erase() erasure.Status {
	p.t.Helper()
	s, err := p.visit.eraser.Erase(p.as(erased))
	require.NoError(p.t, err)
	return s
}

func (p *program) status() erasure.Status {
	p.t.Helper()
	s, err := p.visit.eraser.Status(p.as(erased))
	require.NoError(p.t, err)
	return s
}

// awaitWaitingFor waits until the erasure waits for one thing only, whose sentence has the given text.
func (p *program) awaitWaitingFor(text string) {
	p.t.Helper()
	var s erasure.Status
	require.Eventually(p.t, func() bool {
		s = p.status()
		return len(s.WaitingFor) == 1 && strings.Contains(s.WaitingFor[0], text)
	}, time.Minute, 5*time.Millisecond, "the last status is %+v", &s)
	require.False(p.t, s.IsComplete)
}

func readNotes(ctx context.Context, db *sql.DB) ([]string, error) {
	return storage.Select(ctx, db, func(text *string) []any { return []any{text} }, `SELECT text FROM notes ORDER BY text`)
}

// notes returns the notes of all tenants in a module.
func (p *program) notes(module running) []string {
	p.t.Helper()
	notes, err := readNotes(clinic.All(p.t.Context()), module.db)
	require.NoError(p.t, err)
	return notes
}

func (p *program) requireNotes(want ...string) {
	p.t.Helper()
	require.Equal(p.t, want, p.notes(p.visit))
	require.Equal(p.t, want, p.notes(p.bill))
}

// requireErased waits for the erasure, after which only the other tenant's note is left.
func (p *program) requireErased() {
	p.t.Helper()
	p.AwaitErasures(p.t)
	require.True(p.t, p.status().IsComplete)
	p.requireNotes("kept")
}

// erasureLocks returns the parts in a module's holon_needs that are about erasures, including that of their table's migrations.
func (p *program) erasureLocks(module running) []string {
	p.t.Helper()
	const query = `SELECT part FROM holon_needs WHERE part LIKE '%eras%' AND version > 0`
	parts, err := storage.Select(clinic.All(p.t.Context()), module.db, func(part *string) []any { return []any{part} }, query)
	require.NoError(p.t, err)
	return parts
}

func (p *program) execForAll(module running, statement string) {
	p.t.Helper()
	_, err := module.db.ExecContext(clinic.All(p.t.Context()), statement)
	require.NoError(p.t, err)
}

// journal collects texts from any goroutine. As a writer it takes a log.
type journal struct {
	mu    sync.Mutex
	texts []string
}

func (j *journal) add(text string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.texts = append(j.texts, text)
}

func (j *journal) all() []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.texts)
}

func (j *journal) Write(line []byte) (int, error) {
	j.add(string(line))
	return len(line), nil
}

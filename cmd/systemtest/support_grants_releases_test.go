//go:build linux

package systemtest

import (
	"encoding/json"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

const grantsDir = "../../docs/examples/grants"

// The files that releases edit, in grantsDir or in testdata/grants.
const (
	grantsContractFile = "modules/application/application.go"
	grantsAccessFile   = "modules/application/applicationfx/access.go"
	grantsExtendedFile = "modules/application/applicationfx/extended.go"
	grantsFlowFile     = "modules/application/applicationfx/flow.go"
	grantsModuleFile   = "modules/application/applicationfx/module.go"
	grantsServiceFile  = "modules/application/applicationfx/service.go"
	grantsStoreFile    = "modules/application/applicationfx/store.go"
	grantsBankFile     = "modules/bank/bank.go"
	grantsBudgetFile   = "modules/budget/budgetfx/module.go"
)

// sourceEdit replaces each occurrence of a text in a file. The text must occur.
type sourceEdit struct{ file, from, to string }

// firstGrantsEdits connect the example to the files in testdata/grants. Every release has them.
var firstGrantsEdits = []sourceEdit{
	{"main.go", `cmd.Program{Name: "grants", Modules: allModules()}`, `extendedProgram()`},
	{"main.go", `"holon/cmd"`, ``},
	{"main.go", `applicationfx.Module()`, `applicationfx.ExtendedModule()`},
	{grantsBudgetFile, `"grants/modules/budget"`, `"grants/modules/budget"; "grants/release"`},
	{grantsBudgetFile, `Database(migrations)`, `Database(release.Migrations("budget")), modules.SharedTables("donors", "pledges")`},
	{grantsModuleFile, `Database(migrations)`, `Database(testMigrations)`},
	{grantsModuleFile, `application.Event.Key`, `runKeyOf`},
	{grantsServiceFile, `eventOf(*a).Key()`, `application.DraftIsIdle.Key(eventOf(*a))`},
	{grantsFlowFile, `return strconv.FormatInt`, `return runKeyPrefix + strconv.FormatInt`},
	{grantsFlowFile, `"grants/modules/budget"`, `"grants/modules/budget"; "grants/modules/bank"`},
	{grantsFlowFile, `type awarder struct {`, `type awarder struct { bank bank.Client`},
	{grantsFlowFile, `) *awarder { return &awarder{`, `, b bank.Client) *awarder { return &awarder{b, `},
	{grantsFlowFile, `// The letter is a promise`, `if err := w.transferAward(r, award); err != nil { return err } //`},
}

// buildGrantsRelease builds the example product with the files of testdata/grants and with edits, and returns the binary. The go command
// reads both from an overlay, so the example's own files stay as they are.
func buildGrantsRelease(t *testing.T, edits []sourceEdit) string {
	t.Helper()
	sources := t.TempDir()
	require.NoError(t, os.CopyFS(sources, os.DirFS("testdata/grants")))
	for _, edit := range slices.Concat(firstGrantsEdits, edits) {
		edit.apply(t, sources)
	}
	workspace, err := filepath.Abs("../../.ci/go.work")
	require.NoError(t, err)
	program := filepath.Join(t.TempDir(), "grants")
	goTool := nodetest.Program{Path: "go", Env: []string{"CGO_ENABLED=0", "GOWORK=" + workspace, "GOGC=400"}}
	out, err := goTool.Command("build", "-C", grantsDir, "-overlay", writeGrantsOverlay(t, sources), "-trimpath", "-buildvcs=false",
		"-ldflags", "-s -w -X holon/modules/user/internal/core.cheapHashes=yes", "-o", program).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return program
}

// apply edits the file in the folder sources. If it is not there yet, it comes from the example.
func (e sourceEdit) apply(t *testing.T, sources string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(sources, e.file))
	if os.IsNotExist(err) {
		text, err = os.ReadFile(filepath.Join(grantsDir, e.file))
	}
	require.NoError(t, err)
	require.Contains(t, string(text), e.from, "%s has changed, so adapt the edit", e.file)
	writeWithFolders(t, filepath.Join(sources, e.file), strings.ReplaceAll(string(text), e.from, e.to))
}

// writeGrantsOverlay returns a file for go build -overlay, which lays the folder sources over the example.
func writeGrantsOverlay(t *testing.T, sources string) string {
	t.Helper()
	replacements := make(map[string]string)
	require.NoError(t, fs.WalkDir(os.DirFS(sources), ".", func(name string, _ fs.DirEntry, err error) error {
		if path.Ext(name) == ".go" {
			replacements[name] = filepath.Join(sources, name)
		}
		return err
	}))
	overlay, err := json.Marshal(map[string]any{"Replace": replacements})
	require.NoError(t, err)
	file := filepath.Join(sources, "overlay.json")
	require.NoError(t, os.WriteFile(file, overlay, 0o600))
	return file
}

func writeWithFolders(t *testing.T, file, text string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
}

// migrationFiles has the statements of migrations, by MODULE/FILENAME.
type migrationFiles map[string]string

const createGrantsReceipts = `CREATE TABLE receipts (id bigint PRIMARY KEY, cents bigint NOT NULL);`

// grantsBudgetTables are tables that no code uses, so a migration may do anything to them.
const grantsBudgetTables = `
CREATE TABLE donors (id bigint PRIMARY KEY, name text, city text DEFAULT 'Bern', cents bigint);
INSERT INTO donors VALUES (1, 'Ada', 'Bern', 5), (2, 'Bob', 'Bern', 7);
CREATE TABLE pledges (tenant text NOT NULL, donor_id bigint NOT NULL, cents bigint NOT NULL);
INSERT INTO pledges VALUES ('north', 1, 10), ('south', 2, 20);
`

const grantsPledgesPolicy = `
ALTER TABLE pledges ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON pledges USING (tenant = current_setting('app.tenant', true));
`

// grantsSharedEnum is in module application, because modules migrate in the order of their names.
const grantsSharedEnum = `
CREATE TYPE public.urgency AS ENUM ('low', 'high');
ALTER TABLE applications ADD COLUMN urgency public.urgency NOT NULL DEFAULT 'low';
`

const grantsPublicObjects = `
CREATE VIEW public.fund_names WITH (security_invoker = true) AS SELECT id, name FROM funds;
CREATE EXTENSION pg_trgm SCHEMA public;
CREATE INDEX funds_by_trigram ON funds USING gin (name public.gin_trgm_ops);
ALTER TABLE funds ADD COLUMN urgency public.urgency NOT NULL DEFAULT 'low';
`

// writeGrantsMigrations writes all migrations of a release, into a folder for each module.
func writeGrantsMigrations(t *testing.T, dir, engine string, c grantsChange) {
	t.Helper()
	for _, module := range []string{"application", "budget"} {
		own := os.DirFS(filepath.Join(grantsDir, "modules", module, module+"fx", "migrations"))
		require.NoError(t, os.CopyFS(filepath.Join(dir, module), own))
	}
	const donors = "budget/00002_donors.sql"
	files := migrationFiles{
		donors:                     grantsBudgetTables,
		"bank/00001_accounts.sql":  `CREATE TABLE bank_accounts (iban text PRIMARY KEY);`,
		"audit/00001_receipts.sql": createGrantsReceipts + "\nINSERT INTO receipts VALUES (1, 5), (2, 7);",
		"archive/00001_boxes.sql":  `CREATE TABLE boxes (label text PRIMARY KEY, room text DEFAULT 'cellar');`,
	}
	if engine == grantsOnPostgres {
		files[donors] += grantsPledgesPolicy + grantsPublicObjects
		files["application/00002_urgency.sql"] = grantsSharedEnum
	}
	if c.squashesBudget {
		first := filepath.Join(dir, "budget", "00001_funds.sql")
		text, err := os.ReadFile(first)
		require.NoError(t, err)
		writeWithFolders(t, first, string(text)+files[donors])
		delete(files, donors)
	}
	maps.Copy(files, c.migrations)
	for name, statements := range files {
		writeWithFolders(t, filepath.Join(dir, name), "-- +goose Up\n"+statements+"\n")
	}
}

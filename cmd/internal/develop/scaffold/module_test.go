package scaffold

import (
	"go/parser"
	"go/token"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/develop/generate"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/runtime/work/scheduler"
)

// newProgramDir creates a temporary folder with a go.mod and one Go file with the given text.
func newProgramDir(t *testing.T, file, text string) string {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, writeFile(filepath.Join(dir, "go.mod"), "module example.com/shop\n"))
	require.NoError(t, writeFile(filepath.Join(dir, file), text))
	return dir
}

// TestAddModuleEditsModuleList adds a module to lists of modules that are formatted in different ways.
func TestAddModuleEditsModuleList(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct{ file, before, after string }{
		"on one line": {
			"main.go", minimalMainGo,
			"package main\n\nimport \"holon/cmd\"\nimport \"example.com/shop/modules/parcel\"\n\nfunc main() {\n\tcmd.Main(a.Module(),\n\t\tparcel.Module())\n}\n",
		},
		"in a command's list": {
			"cmd/shop/modules.go", "package main\n\nimport (\n\t\"holon/modules\"\n)\n\nvar all = []modules.Module{\n\ta.Module(), // the first\n}\n",
			"package main\n\nimport (\n\t\"example.com/shop/modules/parcel\"\n\t\"holon/modules\"\n)\n\nvar all = []modules.Module{\n\ta.Module(), // the first\n\tparcel.Module(),\n}\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := newProgramDir(t, row.file, row.before)
			_, err := AddModule(dir, "parcel", PlainModule)
			require.NoError(t, err)
			got, err := os.ReadFile(filepath.Join(dir, row.file))
			require.NoError(t, err)
			require.Equal(t, row.after, string(got))
		})
	}
}

// TestAddModuleReplacesTemplateName checks that no file of a new module still mentions the template module from which it was copied.
func TestAddModuleReplacesTemplateName(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"it", "order", "gift-card", "time_window", "abcdefghijklmnopqrstuvwxyz12345678901234"} {
		for _, kind := range []ModuleKind{BasicModule, DataModule, LayeredModule, PlainModule} {
			dir := newProgramDir(t, "main.go", minimalMainGo)
			files, err := AddModule(dir, name, kind)
			require.NoError(t, err)
			if kind != PlainModule {
				require.NoError(t, generate.Check(filepath.Join(dir, "modules", name)))
			}
			for _, file := range files {
				text, err := os.ReadFile(file)
				require.NoError(t, err)
				require.NotRegexp(t, `(?i)\b(plain|thing)|holon/cmd/internal`, strings.TrimPrefix(file, dir)+string(text))
				if strings.HasSuffix(file, ".go") {
					_, err = parser.ParseFile(token.NewFileSet(), file, text, parser.AllErrors)
					require.NoError(t, err)
				}
			}
		}
	}
}

// TestInvalidInputIsRejected checks the errors for invalid module names, folders and values of --from.
func TestInvalidInputIsRejected(t *testing.T) {
	t.Parallel()
	dir := newProgramDir(t, "main.go", minimalMainGo)
	for name, wantError := range map[string]string{
		"Invoice": "cannot be the name", "type": "cannot be the name", "user": "cannot be the name", "x": "cannot be the name", "pay.out": "cannot be the name",
		"service": "something named service", "us-er": "something named user", "there": "already exists", "the_re": "both be the Go package there",
	} {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, "modules", "there"), 0o755))
		_, err := AddModule(dir, name, LayeredModule)
		require.ErrorContains(t, err, wantError, name)
	}
	_, err := AddModule(t.TempDir(), "invoice", LayeredModule)
	require.ErrorContains(t, err, "no go.mod here")
	_, err = AddModule(newProgramDir(t, "x.go", "package x\n"), "invoice", LayeredModule)
	require.ErrorContains(t, err, "no list of modules found")
	withShop := strings.Replace(minimalMainGo, "import", "import \"holon/modules/order/orderfx\"\nimport", 1)
	_, err = AddModule(newProgramDir(t, "main.go", withShop), "order", DataModule)
	require.ErrorContains(t, err, "lists holon's example module order")

	err = WriteProgram(ProgramOptions{Dir: dir, FirstModule: "note"})
	require.ErrorContains(t, err, "is not empty")
	err = WriteProgram(ProgramOptions{Dir: filepath.Join(dir, "a shop"), FirstModule: "note"})
	require.ErrorContains(t, err, "--path")
	require.ErrorContains(t, WriteProgram(ProgramOptions{Dir: filepath.Join(dir, "shop"), FirstModule: "Note"}), "cannot be the name")
	require.NoDirExists(t, filepath.Join(dir, "shop"))
	for text, ok := range map[string]bool{
		"git.example.com/team/holon@v1.2.0": true, "git.example.com:8443/holon.git@main": true, "../../../..": true,
		"git.example.com/team/holon": false, "holon@v1.0.0": false, "https://git.example.com/holon@v1": true, "/": false,
	} {
		_, err := ParseHolonSource(text, false)
		require.Equal(t, ok, err == nil, "%s: %v", text, err)
	}
}

// TestTablesOfNewModules runs the migrations of new modules whose plural name is an SQL keyword or the name of one of holon's tables.
func TestTablesOfNewModules(t *testing.T) {
	t.Parallel()
	log := slog.New(slog.DiscardHandler)
	dir := newProgramDir(t, "main.go", minimalMainGo)
	for name, table := range map[string]string{"event": "event", "desk-change": "desk_change", "delivery-id": "delivery_id", "value": "value", "gift-card": "gift_cards"} {
		_, err := AddModule(dir, name, PlainModule)
		require.NoError(t, err)
		folder := filepath.Join(dir, "modules", name)
		code, err := os.ReadFile(filepath.Join(folder, goPackageName(name)+".go"))
		require.NoError(t, err)
		require.Contains(t, string(code), "INSERT INTO "+table+" (")
		db, err := moduledb.New(moduledb.Params{Module: name, Dir: t.TempDir(), Migrations: os.DirFS(filepath.Join(folder, "migrations")), Log: log})
		require.NoError(t, err)
		eventlog.New(db)
		_, err = scheduler.New(db, nil, log, time.Now)
		require.NoError(t, err)
		require.NoError(t, db.Open(t.Context()))
		require.NoError(t, db.Close(t.Context()))
		require.Empty(t, db.Problems())
	}
	_, err := AddModule(dir, "holon-claim", PlainModule)
	require.ErrorContains(t, err, "are reserved")
}

package catalog_test

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/owntables/catalog"
	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/erasure/records"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/runtime/work/flow"
	"holon/modules/runtime/work/replies"
	"holon/modules/runtime/work/scheduler"
)

var repository = os.DirFS("../../../../..")

// owners returns, for each name that a component declares, a pattern for the folders that may write SQL on it.
func owners(t *testing.T) map[string]*regexp.Regexp {
	t.Helper()
	byName := make(map[string]*regexp.Regexp)
	for folders, components := range map[string][]owntables.Component{
		`modules/runtime/work/eventlog`:                   eventlog.Tables(),
		`modules/runtime/work/scheduler`:                  {scheduler.Tables()},
		`modules/runtime/work/replies`:                    {replies.Tables()},
		`modules/runtime/work/flow`:                       {flow.Tables()},
		`modules/runtime/erasure/records`:                 {records.Tables()},
		`modules/runtime/deploy/release`:                  {release.Tables()},
		`modules/runtime/(db/.+|deploy/(migrate|pgcopy))`: {owntables.Store},
	} {
		for _, c := range components {
			for _, name := range c.Names() {
				require.Nil(t, byName[name], "two components declare %s", name)
				byName[name] = regexp.MustCompile(`^(` + folders + `)$`)
			}
		}
	}
	for _, c := range catalog.Components() {
		require.NotNil(t, byName[c.Tables[0].Name], "add the package that declares %s to this test", c.Tables[0].Name)
	}
	return byName
}

// tableUse matches the name of a table after a keyword of SQL or in braces, and any string that is only a name with holon's prefix.
var tableUse = regexp.MustCompile(`\b(?:FROM|INTO|UPDATE|JOIN|TABLE|EXISTS)\s+(?:\w+\.)?"?(\w+)|\{(\w+)\}|["'` + "`" + `](holon_\w+)["'` + "`" + `]`)

func TestOnlyItsOwnerWritesSQLOnATable(t *testing.T) {
	t.Parallel()
	owners := owners(t)
	ownUses := 0
	forEachStringLiteral(t, func(file, literal string) {
		for _, match := range tableUse.FindAllStringSubmatch(literal, -1) {
			name := strings.Join(match[1:], "")
			switch owner := owners[name]; {
			case owner == nil:
			case owner.MatchString(path.Dir(file)):
				ownUses++
			default:
				t.Errorf("%s uses the table %s, which another package owns; let that package do the work: %s", file, name, literal)
			}
		}
	})
	require.Greater(t, ownUses, 100, "the test no longer finds holon's SQL")
}

// forEachStringLiteral calls fn for each string literal in holon's Go files, apart from its tests and the programs that they build.
func forEachStringLiteral(t *testing.T, fn func(file, literal string)) {
	t.Helper()
	visit := func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.Name() == "testdata":
			return fs.SkipDir
		case path.Ext(file) != ".go" || strings.HasSuffix(file, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(repository, file)
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(file, -1, len(source)), source, nil, 0)
		for {
			_, kind, literal := s.Scan()
			if kind == token.EOF {
				return err
			}
			if kind == token.STRING {
				fn(file, literal)
			}
		}
	}
	for _, folder := range []string{"cluster", "cmd", "configs", "modules", "transport"} {
		require.NoError(t, fs.WalkDir(repository, folder, visit))
	}
}

func TestManualListsTheReservedNames(t *testing.T) {
	t.Parallel()
	page, err := fs.ReadFile(repository, "docs/reference/migrations.md")
	require.NoError(t, err)
	list := regexp.MustCompile("(?s)## Reserved table names\n.*?Also avoid:(.*?)\\.\n").FindSubmatch(page)
	require.NotNil(t, list)
	listed := strings.Fields(strings.NewReplacer("`", "", ",", "").Replace(string(list[1])))
	slices.Sort(listed)
	require.Equal(t, catalog.ReservedNames(), listed)
}

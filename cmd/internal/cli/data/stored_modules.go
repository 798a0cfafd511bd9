package data

import (
	"context"
	"os"
	"slices"
	"strings"

	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/store"
)

// modulesWithSQLiteFiles returns the modules that have an SQLite file in the data dir. If the flag --only selects modules, it returns
// just those, and fails if one of them has no file. The error then suggests the given command with a valid --only.
func modulesWithSQLiteFiles(ctx context.Context, dir string, only []string, command string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, exit.Errorf("name the folder that has the data with --data-dir", "cannot read the data dir: %v", err)
	}
	var stored []string
	for _, e := range entries {
		if module, ok := strings.CutSuffix(e.Name(), store.FileOf("")); ok && store.IsModule(module) && !isStrayDatabaseCopy(ctx, dir, module) {
			stored = append(stored, module)
		}
	}
	if err := checkModulesNotMoved(dir, only); err != nil {
		return nil, err
	}
	if len(stored) == 0 {
		return nil, exit.Errorf("name the folder that has the data with --data-dir", "no module has data in %s", dir)
	}
	for _, module := range only {
		if !slices.Contains(stored, module) {
			return nil, exit.Errorf(command+" --only "+strings.Join(stored, ","), "module %q has no data in %s", module, dir)
		}
	}
	if len(only) > 0 {
		return only, nil
	}
	return stored, nil
}

// isStrayDatabaseCopy reports whether a database file is just a copy of another module's file, such as order-old.db. Module names
// can contain a dash too, so the file is opened to see which module it belongs to. A name without a dash never counts as a copy.
func isStrayDatabaseCopy(ctx context.Context, dir, name string) bool {
	if !strings.Contains(name, "-") {
		return false
	}
	err := sqlite.Peek(ctx, dir, name, func(context.Context, sqlconn.DBTX) error { return nil })
	return hasErrorType[*store.ForeignError](err)
}

// checkModulesNotMoved returns an error if any of the modules has moved to another node, so that its data is no longer in dir.
func checkModulesNotMoved(dir string, modules []string) error {
	if len(modules) == 0 {
		return nil
	}
	records, err := moves.Read(dir)
	for _, module := range modules {
		if r, away := records.FindMoveOut(module); away {
			return exit.Errorf("run this command with the data dir of the node that has "+module+" now", "%s has no data of that module: %s", dir, r.DescribeMoveOut())
		}
	}
	return err
}

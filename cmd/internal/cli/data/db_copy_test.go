package data

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/settings"
	"holon/configs/runtime/loader"
	"holon/modules/runtime/db/dbcopy"
)

// TestCopyChecksAllModules expects one error with the incompatible columns of all modules. Only --check stops at a module that cannot
// be checked.
func TestCopyChecksAllModules(t *testing.T) {
	t.Parallel()
	check := func(_ context.Context, module string) (dbcopy.Result, error) {
		if module == "behind" {
			return dbcopy.Result{}, dbcopy.ErrPendingMigrations
		}
		return dbcopy.Result{}, &dbcopy.IncompatibleError{Module: module, Table: "t"}
	}
	modules := []string{"a", "behind", "b"}
	_, err := new(dbCopyCommand).checkModules(t.Context(), check, modules, nil)
	require.ErrorContains(t, err, "of module a cannot be copied")
	require.ErrorContains(t, err, "of module b cannot be copied")
	_, err = (&dbCopyCommand{checkOnly: true}).checkModules(t.Context(), check, modules, &settings.Settings{Loaded: &loader.Loaded{}})
	require.ErrorContains(t, err, dbcopy.ErrPendingMigrations.Error())
}

func TestCopyWithoutDataNamesItsSource(t *testing.T) {
	t.Parallel()
	const url = "postgres://holon:secret@127.0.0.1/holon"
	toServer, toFiles := &dbCopyCommand{from: "old", dir: "old", url: url}, &dbCopyCommand{from: url, dir: "new", url: url}
	require.EqualError(t, toServer.noDataError([]string{"order", "user"}), "old has no data of order, user")
	require.EqualError(t, toServer.noDataError(nil), "old has no data of any module", "all modules have moved away")
	require.ErrorContains(t, toFiles.noDataError([]string{"order"}), "127.0.0.1/holon has no data of order")
	require.NotContains(t, toFiles.noDataError(nil).Error(), "secret")
}

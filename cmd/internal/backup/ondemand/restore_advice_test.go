package ondemand

import (
	"log/slog"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/store"
)

// TestAdviceNamesTheServer checks that the advice contains a valid URL of the PostgreSQL server.
func TestAdviceNamesTheServer(t *testing.T) {
	t.Parallel()
	for _, where := range []string{"db:5432/shop", "[::1]:5432/shop", "/run/db:5432/shop", "@db:5432/a/b@c"} {
		var advice *exit.Error
		require.ErrorAs(t, AddRestoreAdvice(&store.LostStoreError{Server: where}, "data", nil), &advice)
		database, err := postgres.Parse(strings.Trim(strings.Fields(advice.Next)[3], "'"))
		require.NoError(t, err, advice.Next)
		require.Equal(t, where, database.Where())
	}
}

func TestAdviceNamesTheContinuousBackup(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	advice := func(modules ...string) string {
		var e *exit.Error
		require.ErrorAs(t, AddRestoreAdvice(&store.LostStoreError{Module: "order"}, dir, modules), &e)
		return e.Next
	}
	for _, module := range []string{"order", "user"} {
		require.NoError(t, archive.WriteModuleState(dir, module, archive.ModuleState{To: "s3://bucket/holon", Generation: "a/1"}))
	}
	command := "holon restore --from s3://bucket/holon/a --replace --data-dir " + dir
	require.Contains(t, advice("order", "user"), command+"   (the continuous backup")
	require.NotContains(t, advice("order", "user"), "no backup is recorded")
	require.Contains(t, advice("order"), command+" --only order ")
	require.Contains(t, advice("order", "invoice"), "no backup is recorded")

	taken := t.TempDir()
	recordOfflineBackup(dir, &admin.LastBackup{Dir: taken, Modules: []string{"order", "user"}}, slog.New(slog.DiscardHandler))
	require.Regexp(t, "(?s)^holon restore --from s3:.*\n    or: holon restore --from "+regexp.QuoteMeta(taken), advice("order", "user"))
}

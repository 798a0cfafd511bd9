package data

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/backup/continuous/archive/archivetest"
	"holon/cmd/internal/backup/continuous/target/targettest"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

func TestParseInstant(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 12, 26, 18, 0, 5, 0, time.FixedZone("CET", 3600))
	for typed, ago := range map[string]time.Duration{
		"2026-12-26 17:00:05": time.Hour, "2026-12-26T17:00:05": time.Hour, "2026-12-26 17:00:04.5": time.Hour + 500*time.Millisecond, "2026-12-26 18:00": 5 * time.Second,
		"2026-12-26T17:00:05Z": 0, "2026-12-26 17:00:05+01:00": time.Hour, "90s": 90 * time.Second, "2d": 48 * time.Hour,
	} {
		at, err := parseRestoreTime(typed, now)
		require.NoError(t, err)
		require.Equal(t, ago, now.Sub(at), typed)
	}
	for _, typed := range []string{"", "17:00", "2026-12-26", "-1h", "0001-01-01T00:00:00Z"} {
		_, err := parseRestoreTime(typed, now)
		require.ErrorContains(t, err, "is not a time", typed)
	}
}

func TestPgDumpCommandUnderCompose(t *testing.T) {
	t.Parallel()
	_, command := pgDumpCommand(admin.NodeStatus{Modules: []admin.ModuleStatus{
		{Name: "note", Store: &admin.StoreStatus{Postgres: &admin.PostgresStatus{Address: "postgres:5432/shop"}}}}})
	require.Contains(t, command, "exec -T postgres pg_dump -U shop -Fc shop > ../shop.dump")
}

func TestPgDumpCommandNamesHiddenTables(t *testing.T) {
	t.Parallel()
	_, command := pgDumpCommand(admin.NodeStatus{Modules: []admin.ModuleStatus{
		{Name: "bill", Store: &admin.StoreStatus{Postgres: &admin.PostgresStatus{Address: "db:5432/shop", HiddenTables: "invoices"}}}}})
	require.Contains(t, command, "rows of invoices from the node's role, so run it as a superuser or a role with BYPASSRLS")
}

func TestBackupInAPrivateTmpFails(t *testing.T) {
	t.Parallel()
	unseen := rand.Text()
	require.ErrorContains(t, checkNotInPrivateTmp("/tmp/"+unseen), "only the node sees the backup in /tmp/"+unseen)
	require.ErrorContains(t, checkNotInPrivateTmp("/var/tmp/"+unseen), "deleted when the node stops")
	dir := "/tmp/" + unseen
	require.NoError(t, os.Mkdir(dir, 0o700))
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	require.Error(t, checkNotInPrivateTmp(dir), "the command sees another folder of that name")
	require.NoError(t, os.WriteFile(dir+"/manifest.json", nil, 0o600))
	require.NoError(t, checkNotInPrivateTmp(dir), "the command sees the backup too")
	require.NoError(t, checkNotInPrivateTmp("/backups/"+unseen), "a folder on another machine may well last")
}

func TestProgressOfALargeRestore(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	newProgressPrinter(&out)(1, minBytesForProgress-1)
	require.Empty(t, out.String())
	show := newProgressPrinter(&out)
	for done := range int64(1025) {
		show(done<<20, 1<<30)
	}
	require.Equal(t, 11, strings.Count(out.String(), "\n"))
	require.Contains(t, out.String(), "reading the backup: 90 % of 1 GiB\nread all 1 GiB")
}

func TestVerifyExitCodes(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	root, r := targettest.NewFolderTarget(t), newRestorer(t)
	verify := "backup verify --from " + root.String()
	require.Contains(t, r.run(exit.Usage, "backup verify"), "backup.to is not set")
	require.Contains(t, newRestorer(t, "HOLON_BACKUP_TO="+root.String()).run(exit.Failed, "backup verify"), "has no backup")
	require.Contains(t, r.run(exit.Corrupt, verify), root.String()+" is not a backup")

	w := archivetest.BeginGeneration(t, root, "shop", anHourAgo, nil, shopStores(t)...)
	w.WriteRounds(2)
	w.Compact("user")
	require.Regexp(t, `(?s)is good: node shop as of .*, (59m|1h).* ago.*MODULE +SIZE +ROWS.*\norder .*\nuser `, r.run(exit.OK, verify+" --max-age 2h"))
	require.Contains(t, r.run(exit.Failed, verify+" --max-age 30m"), "--max-age is 30m")
	require.Contains(t, r.run(exit.OK, "backup ls --from "+root.String()), "litestream restore -o user.db "+w.ModuleFolder("user").LitestreamURL())

	unfinished := filepath.Join(root.String(), string(archive.NewID("shop", time.Now())))
	require.NoError(t, os.MkdirAll(filepath.Join(unfinished, "user"), 0o700))
	require.Contains(t, r.run(exit.OK, "restore --from "+root.String()), "has lost its generation.json: "+unfinished)
	folder := filepath.Join(t.TempDir(), "monday")
	r.run(exit.OK, "backup --stopped --to "+folder)
	require.Contains(t, r.run(exit.OK, "backup verify --max-age 30m --from "+folder), "is good: a stopped node")
	require.Contains(t, r.run(exit.OK, "backup ls --from "+folder), "is a backup of one instant")
	require.Contains(t, r.run(exit.Usage, "backup verify --at 1m --from "+folder), "--at needs a continuous backup")
	require.NoError(t, os.Truncate(filepath.Join(folder, "user.db"), 4096))
	r.run(exit.Corrupt, "backup verify --from "+folder)

	require.NoError(t, os.Truncate(w.FilePath("user", 1, 2, 3), 150))
	require.Contains(t, r.run(exit.Corrupt, verify), "can be restored, but has 1 damaged file")
	w.DeleteFiles("order", 2, 2)
	require.Contains(t, r.run(exit.Corrupt, verify+" -o json"), `"good": false`)
}

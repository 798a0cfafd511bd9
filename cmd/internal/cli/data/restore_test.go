package data

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/backup/continuous/archive/archivetest"
	"holon/cmd/internal/backup/continuous/target/targettest"
	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/backup"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/kernel"
	"holon/transport/runtime/testkit/testenv"
)

// restorer runs commands on one data dir.
type restorer struct {
	t   *testing.T
	dir string
	env []string
}

func newRestorer(t *testing.T, env ...string) restorer {
	t.Helper()
	return restorer{t: t, dir: filepath.Join(t.TempDir(), "data"), env: env}
}

// run expects an exit code, and returns all that was printed.
func (r restorer) run(code int, line string) string {
	r.t.Helper()
	var out strings.Builder
	args := append(strings.Fields(strings.TrimPrefix(line, "holon ")), "--config", "none", "--data-dir", r.dir)
	require.Equal(r.t, code, runCommand(r.t.Context(), args, program.CommandEnvironment{Program: testProgram, Out: &out, Err: &out, Env: r.env}), "%s\n%s", line, &out)
	return out.String()
}

func (r restorer) rows(module string) int { return archivetest.CountRestoredRows(r.t, r.dir, module) }

var restoreCommandPattern = regexp.MustCompile(`(?m)holon restore --from .*?(   \(|$)`)

// advisedCommands returns the restore commands in an error.
func advisedCommands(printed string) (commands []string) {
	for _, c := range restoreCommandPattern.FindAllString(printed, -1) {
		commands = append(commands, strings.TrimSuffix(c, "   ("))
	}
	return commands
}

var anHourAgo = time.Now().Add(-time.Hour).Truncate(time.Second)

func shopStores(t *testing.T) []*archivetest.Store {
	t.Helper()
	return []*archivetest.Store{archivetest.NewStore(t, "user"), archivetest.NewStore(t, "order")}
}

func TestRestoreToAnInstant(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	root := targettest.NewFolderTarget(t)
	w := archivetest.BeginGeneration(t, root, "shop", anHourAgo, nil, shopStores(t)...)
	w.WriteRounds(4)
	r, from := newRestorer(t, "HOLON_BACKUP_TO="+root.String()), "restore --from "+root.String()

	require.Contains(t, r.run(exit.OK, from+" --dry-run"), "the instant is "+terminal.Timestamp(w.TransactionTime(5))+", the newest that all modules have")
	require.NoDirExists(t, r.dir)
	for _, outside := range []string{"2h", terminal.Timestamp(time.Now().Add(time.Hour))} {
		require.Contains(t, r.run(exit.Failed, from+" --at "+outside), "it reaches from "+terminal.Timestamp(w.TransactionTime(1))+" to "+terminal.Timestamp(w.TransactionTime(5)))
	}
	require.Contains(t, r.run(exit.Usage, from+" --at yesterday"), "is not a time")
	require.Contains(t, r.run(exit.Failed, from+" --only payment"), "has no backup with payment")
	require.Contains(t, r.run(exit.Failed, "restore --replace"), "--replace needs --from", "the data dir is not known to be of that node")

	require.Contains(t, r.run(exit.OK, "restore --at 1m --original-is-gone"), "the backup has no change between then and")
	require.Equal(t, []int{4, 4}, []int{r.rows("user"), r.rows("order")})
	require.NoDirExists(t, store.RestoreDir(r.dir))
	record, err := archive.ReadModuleState(r.dir, "user")
	require.NoError(t, err)
	known, err := moduledb.RecordedStoreID(r.dir, "user")
	require.NoError(t, err)
	require.Equal(t, archive.ModuleState{Mark: record.Mark, StoreID: known, Follows: []archive.ID{w.ID}}, record)
	require.NotEqual(t, w.Stores["user"], known, "restored data is a new store")

	refused := r.run(exit.Failed, from+" --only order --at "+terminal.Timestamp(w.TransactionTime(3).Add(time.Millisecond)))
	require.Contains(t, refused, "already holds data")
	require.Contains(t, r.run(exit.OK, advisedCommands(refused)[0]), "The data of user is from another time")
	require.Equal(t, []int{4, 2}, []int{r.rows("user"), r.rows("order")})

	var done struct {
		Replaced   string
		Continuous restorePointJSON
	}
	require.NoError(t, json.Unmarshal([]byte(r.run(exit.OK, "restore --replace -o json --at "+terminal.Timestamp(w.TransactionTime(2)))), &done))
	require.Equal(t, archive.PointInTime{TXID: 2, At: w.TransactionTime(2).UTC()}, done.Continuous.PointInTime)
	require.Equal(t, []int{1, 1, 4}, []int{r.rows("user"), r.rows("order"), archivetest.CountRestoredRows(t, done.Replaced, "user")})

	require.NoError(t, os.Truncate(w.FilePath("order", 0, 4, 4), 150))
	refused = r.run(exit.Corrupt, from+" --replace")
	require.Contains(t, refused, "of module order at level 0")
	require.Equal(t, 1, r.rows("user"), "nothing has changed")
	r.run(exit.OK, advisedCommands(refused)[0])
	require.Equal(t, []int{2, 2}, []int{r.rows("user"), r.rows("order")})
}

// TestRehearsalLeavesTheRealBackupAlone restores the backup of an idle node elsewhere, and backs that data up under the same name.
func TestRehearsalLeavesTheRealBackupAlone(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	root, user := targettest.NewFolderTarget(t), archivetest.NewStore(t, "user")
	original := archivetest.BeginGeneration(t, root, "shop", anHourAgo, nil, user)
	original.WriteRounds(2)
	// backUp writes the generation with which a node would begin, and returns those that it would delete later.
	backUp := func(r restorer, began time.Time) []*archive.Generation {
		state, err := archive.ReadModuleState(r.dir, "user")
		require.NoError(t, err)
		w := archivetest.BeginGeneration(t, root, "shop", began, archive.Predecessors(state), archivetest.NewStore(t, "user"))
		all, err := archive.ListGenerations(t.Context(), root)
		require.NoError(t, err)
		expired, err := archive.ExpiredGenerations(t.Context(), all, w.Generation, time.Now())
		require.NoError(t, err)
		return expired
	}

	rehearsal := newRestorer(t)
	printed := rehearsal.run(exit.OK, "restore --from "+root.String())
	require.Empty(t, backUp(rehearsal, anHourAgo.Add(10*time.Minute)))
	require.Contains(t, printed, "--original-is-gone")
	require.Contains(t, newRestorer(t).run(exit.Failed, "restore --from "+root.String()), "does not choose between them")

	production := newRestorer(t, "HOLON_BACKUP_TO="+root.String())
	require.NotContains(t, production.run(exit.OK, "restore --original-is-gone --from "+original.Address()), "--original-is-gone")
	production.run(exit.OK, "restore --replace")
	require.Equal(t, 2, production.rows("user"), "a data dir knows its own backup")
	expired := backUp(production, anHourAgo.Add(20*time.Minute))
	require.Len(t, expired, 1)
	require.Equal(t, original.ID, expired[0].ID)
}

func TestRestoreRefusesAmbiguousBackups(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	root := targettest.NewFolderTarget(t)
	for i, node := range []string{"b", "shop", "shop"} {
		archivetest.BeginGeneration(t, root, node, anHourAgo.Add(time.Duration(i)*time.Minute), nil, archivetest.NewStore(t, "user")).WriteRounds(3 - i)
	}
	r := newRestorer(t)
	refused := r.run(exit.Failed, "restore --replace --from "+root.String())
	require.Contains(t, refused, "A node on a new data dir")
	require.Len(t, advisedCommands(refused), 3, refused)
	for i, command := range advisedCommands(refused) {
		r.run(exit.OK, command)
		require.Equal(t, 3-i, r.rows("user"))
	}
	require.Len(t, advisedCommands(r.run(exit.Failed, "restore --from "+root.Sub("shop").String())), 2)
	require.Len(t, advisedCommands(r.run(exit.OK, "backup ls --from "+root.String())), 3)
	require.Equal(t, 3, strings.Count(r.run(exit.OK, "backup verify --from "+root.String()), " is good"))

	named := newRestorer(t, "HOLON_BACKUP_TO="+root.String(), "HOLON_NAME=b")
	named.run(exit.OK, "restore --original-is-gone")
	require.Equal(t, 3, named.rows("user"))
	named.env = named.env[:1]
	proof := named.run(exit.OK, "backup verify")
	require.Equal(t, 1, strings.Count(proof, " is good"), "only that of the data dir")
	require.Contains(t, proof, "not verified: the backups of other nodes (shop)\n  → to verify all, add --from "+root.String())
	require.Contains(t, newRestorer(t, named.env[0], "HOLON_NAME=c").run(exit.Failed, "restore"), "has no backup of node c")
}

func TestRestoreKeepsMoveRecords(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	for _, kind := range []moves.Kind{moves.KindCopy, moves.KindLock, "unrecorded"} {
		root := targettest.NewFolderTarget(t)
		w := archivetest.BeginGeneration(t, root, "a", anHourAgo, nil, shopStores(t)...)
		self := moves.Node{Name: "a", FlagModules: []string{"order", "user"}}
		records := moves.Records{{ID: "m1", Module: "registry", To: "a", Kind: moves.KindNoFiles, State: moves.StateTakenOver, Node: self, RecordedAt: w.TransactionTime(1)}}
		if kind != "unrecorded" {
			records = append(records, moves.Record{ID: "m2", Module: "order", To: "b", StoreID: w.Stores["order"], Kind: kind, State: moves.StateHandedOver, Node: self, RecordedAt: w.TransactionTime(1)})
		}
		saved, err := json.Marshal(records)
		require.NoError(t, err)
		require.NoError(t, errors.Join(w.RecordDeparture(t.Context(), "order", "b", w.TransactionTime(1)), w.RecordMoves(t.Context(), saved, nil, w.TransactionTime(1))))
		r := newRestorer(t)
		placed := func() []string {
			records, err := moves.Read(r.dir)
			require.NoError(t, err)
			return records.Placement(self, testProgram.ModuleNames()).Modules
		}

		require.Contains(t, r.run(exit.OK, "restore --from "+root.String()), "not in the backup: order, which has moved to node b. That node has NO backup")
		require.Equal(t, []string{"registry", "user"}, placed(), kind)

		from := root.String() + " --only order"
		if kind == moves.KindLock { // the other kind of backup
			other := newRestorer(t)
			other.run(exit.OK, "restore --from "+from)
			from = filepath.Join(t.TempDir(), "order")
			other.run(exit.OK, "backup --stopped --to "+from)
		}
		r.run(exit.OK, "restore --from "+from)
		require.Equal(t, []string{"order", "registry", "user"}, placed(), kind)
	}
}

func TestRestoreOfANodeWhoseModulesHaveAllLeft(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	root := targettest.NewFolderTarget(t)
	w := archivetest.BeginGeneration(t, root, "a", anHourAgo, nil, archivetest.NewStore(t, "order"))
	require.NoError(t, w.RecordDeparture(t.Context(), "order", "b", w.TransactionTime(1)))
	r := newRestorer(t)
	require.Contains(t, r.run(exit.Failed, "backup verify --from "+root.String()), "all modules have left node a")
	require.Contains(t, r.run(exit.OK, "restore --dry-run --from "+root.String()), "nothing has changed")
	require.NoFileExists(t, filepath.Join(r.dir, moves.FileName))
	require.Contains(t, r.run(exit.OK, "restore --from "+root.String()), "not in the backup: order, which has moved to node b")
	records, err := moves.Read(r.dir)
	require.NoError(t, err)
	require.Equal(t, []string{"gateway"}, records.Placement(moves.Node{Name: "a", FlagModules: []string{"gateway", "order"}}, testProgram.ModuleNames()).Modules)
}

// TestRestoreOfAFolderNamesItsCluster checks that the operator is warned before the node starts a second cluster with the old data.
func TestRestoreOfAFolderNamesItsCluster(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	root, to := targettest.NewFolderTarget(t), filepath.Join(t.TempDir(), "backup")
	archivetest.BeginGeneration(t, root, "a", anHourAgo, nil, archivetest.NewStore(t, "order"))
	lost := newRestorer(t)
	lost.run(exit.OK, "restore --from "+root.String())
	require.NoError(t, os.WriteFile(filepath.Join(lost.dir, "cluster.id"), []byte("c0ffee\n"), 0o600))
	lost.run(exit.OK, "backup --stopped --to "+to)
	require.Contains(t, newRestorer(t).run(exit.OK, "restore --from "+to), "was in cluster c0ffee")
	require.NotContains(t, lost.run(exit.OK, "restore --replace --from "+to), "was in cluster")
}

// TestRestoreIsFinishedWithoutTheBackup interrupts a restore at its last step.
func TestRestoreIsFinishedWithoutTheBackup(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	root := targettest.NewFolderTarget(t)
	w := archivetest.BeginGeneration(t, root, "shop", anHourAgo, nil, shopStores(t)...)
	w.WriteRounds(2)
	r := newRestorer(t)
	obstacle := filepath.Join(r.dir, "user.backup", "file")
	require.NoError(t, os.MkdirAll(obstacle, 0o700))
	require.NoError(t, os.MkdirAll(store.RestoreDir(r.dir), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(store.RestoreDir(r.dir), "user.db.tmp"), []byte("left by kill -9"), 0o600))
	command := "restore --at 1m --original-is-gone --from " + root.String()
	require.Contains(t, r.run(exit.Corrupt, command), "repeat the command")
	_, err := backup.Restore(t.Context(), backup.RestoreParams{From: "other", DataDir: r.dir, Only: []string{"user"}, Placed: newRestoreMetadataWriter(r.dir, ""),
		Fetch: func(context.Context, string) (backup.Manifest, error) { return backup.Manifest{}, nil }})
	require.True(t, hasErrorType[*store.UnfinishedRestoreError](err), "no other restore goes ahead: %v", err)

	require.NoError(t, errors.Join(os.RemoveAll(filepath.Dir(obstacle)), os.RemoveAll(root.String())))
	require.Contains(t, r.run(exit.OK, command), "finished the interrupted restore")
	require.Equal(t, 2, r.rows("user"))
	record, err := archive.ReadModuleState(r.dir, "user")
	require.NoError(t, err)
	require.Equal(t, []archive.ID{w.ID}, record.Follows)
}

// TestCtrlCLeavesNoCopy is not parallel: the signal reaches the whole process.
func TestCtrlCLeavesNoCopy(t *testing.T) {
	for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
		if signal.Ignored(s) {
			continue
		}
		dir := t.TempDir()
		err := runInterruptible(t.Context(), func(ctx context.Context) error {
			_, err := backup.Restore(ctx, backup.RestoreParams{From: "far", DataDir: dir, Only: []string{"user"},
				Fetch: func(ctx context.Context, stage string) (backup.Manifest, error) {
					require.NoError(t, os.WriteFile(filepath.Join(stage, "user.db.tmp"), nil, 0o600))
					require.NoError(t, errors.Join(syscall.Kill(os.Getpid(), syscall.SIGPIPE), syscall.Kill(os.Getpid(), s)))
					<-ctx.Done()
					return backup.Manifest{}, ctx.Err()
				}})
			return err
		})
		require.ErrorIs(t, err, errInterrupted)
		require.NoDirExists(t, store.RestoreDir(dir))
	}
}

func TestRestoreAdvisesOnAccess(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	root := targettest.NewFolderTarget(t)
	archivetest.BeginGeneration(t, root, "shop", anHourAgo, nil, shopStores(t)...)
	r, restore := newRestorer(t), "restore --replace --from "+root.String()
	for _, flags := range []string{" --dry-run", " --dry-run -o json", "", " --only user -o json"} {
		require.Contains(t, r.run(exit.OK, restore+flags), "holon user sign-out --everybody --data-dir "+r.dir, flags)
	}
	require.NotContains(t, r.run(exit.OK, restore+" --only order"), "sign-out")

	other := program.Program{Name: "shop", Modules: slices.DeleteFunc(slices.Clone(testProgram.Modules), func(m kernel.Module) bool { return m.Name != "registry" })}
	var out strings.Builder
	args := append(strings.Fields(restore), "--dry-run", "--config", "none", "--data-dir", r.dir)
	require.Equal(t, exit.OK, runCommand(t.Context(), args, program.CommandEnvironment{Program: other, Out: &out, Err: &out}), "%s", &out)
	require.NotContains(t, out.String(), "sign-out", "the program has no user module")
}

// TestRestoreOfAModuleThatWasAway restores order to a time at which node b had it. The backup of node a has only older data.
func TestRestoreOfAModuleThatWasAway(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	root, stores := targettest.NewFolderTarget(t), shopStores(t)
	w := archivetest.BeginGeneration(t, root, "a", anHourAgo, nil, stores...)
	require.NoError(t, w.RecordDeparture(t.Context(), "order", "b", w.TransactionTime(2)))
	w.Close()
	command := "restore --dry-run --only order --at 50m --from " + root.Sub("a").String()
	require.Contains(t, newRestorer(t).run(exit.OK, command), "stop node b before you start this one")

	archivetest.BeginGeneration(t, root, "a", anHourAgo.Add(30*time.Minute), []archive.ID{w.ID}, stores...).Close() // order comes back
	require.Contains(t, newRestorer(t).run(exit.OK, command), "EARLIER than the time")

	archivetest.BeginGeneration(t, root, "b", w.TransactionTime(2), nil, stores[1])
	refused := newRestorer(t).run(exit.Failed, command)
	require.Contains(t, refused, "order was on node b at that time")
	require.Contains(t, advisedCommands(refused)[0], root.Sub("b").String())
}

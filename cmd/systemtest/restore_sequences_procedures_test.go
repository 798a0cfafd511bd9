//go:build linux

package systemtest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

// sequenceProcedures are the documented procedures of an operator, with their weights. Each makes its random choices from the model
// alone, so a seed gives the same commands in every run. A procedure returns false, and does nothing, if the state does not allow it.
var sequenceProcedures = []struct {
	weight int
	run    func(*sequence) bool
}{
	{2, backUpRunningNode},
	{1, backUpStoppedNode},
	{4, moveModule},
	{2, restartNode},
	{4, loseDiskAndRestore},
	{2, restoreNode},
	{3, restoreModule},
	{1, restoreModuleAndRestart},
	{3, undoRestore},
	{2, loseNodeForGood},
}

func backUpRunningNode(s *sequence) bool {
	backUpToFolder(s, s.model.home[pickOne(s, dataModules)])
	return true
}

func backUpStoppedNode(s *sequence) bool {
	node := s.model.home[pickOne(s, dataModules)]
	s.nodes.stop(node, s.oneIn(2))
	backUpToFolder(s, node, "--stopped")
	s.nodes.start(node)
	return true
}

func backUpToFolder(s *sequence, node string, flags ...string) {
	folder := filepath.Join(s.nodes.root, fmt.Sprint("backup-", len(s.model.backups)))
	s.nodes.mustRun(node, append([]string{"backup", "--to", folder}, flags...)...)
	s.model.backUp(modelBackup{node: node, folder: folder})
}

// awaitContinuousBackups waits until each node's continuous backup has everything, and records that instant.
func awaitContinuousBackups(s *sequence) {
	for _, name := range []string{"a", "b"} {
		if node := s.nodes.running[name]; s.nodes.backupTo != "" && len(s.model.modulesOn(name)) > 0 {
			node.awaitBackedUp()
			s.model.backUp(modelBackup{node: name, generation: node.backupStatus().Generation, at: time.Now()})
		}
	}
}

// moveModule starts node b if it does not run, so that earlier backups do not know of it.
func moveModule(s *sequence) bool {
	if s.nodes.running["b"] == nil {
		s.nodes.start("b")
		s.awaitHomes()
	}
	module := pickOne(s, []string{"order", "order", "user"})
	to := map[string]string{"a": "b", "b": "a"}[s.model.home[module]]
	// A source that was killed at the end of its last move completes that move after its restart, and refuses another one until then.
	s.await(func() error {
		out, err := s.nodes.runCommand("a", "move", module, "--to", to, "--accept", "snapshots")
		if err != nil && strings.Contains(out, "try again when that has ended") {
			return errors.New(out)
		}
		require.NoError(s.t, err, out)
		return nil
	})
	s.model.move(module, to)
	return true
}

func restartNode(s *sequence) bool {
	node := s.pickNode()
	s.nodes.stop(node, s.oneIn(2))
	s.nodes.start(node)
	return true
}

// deployChangedProgram gives the node of module order the next release. The other node keeps its own, so a move may change the release too.
func deployChangedProgram(s *sequence) { installRelease(s, +1) }

func goBack(s *sequence) { installRelease(s, -1) }

// installRelease ends the node right after an order, whose event may be waiting, or handled and not yet settled.
func installRelease(s *sequence, step int) {
	node := s.model.home["order"]
	s.placeOrder()
	s.nodes.stop(node, s.deploys.IntN(2) == 0)
	s.nodes.releases[node] = max(s.nodes.releases[node]+step, 0)
	s.nodes.record("%s$ install release %d", node, s.nodes.releases[node])
	s.nodes.start(node)
}

// loseDiskAndRestore brings a lost node back from any backup that has all its modules, or from the newest instant of its continuous backup.
func loseDiskAndRestore(s *sequence) bool {
	node := s.pickNode()
	modules := s.model.modulesOn(node)
	backups := s.model.backupsWith(node, modules...)
	if len(backups) == 0 {
		return false
	}
	backup := pickOne(s, backups)
	if s.nodes.backupTo != "" && (len(modules) == 0 || s.oneIn(3)) {
		backup = backups[len(backups)-1]
		backup.at = time.Time{}
	}
	s.nodes.loseDisk(node)
	s.model.loseDisk(node)
	restoreBackup(s, node, backup, backup.data, "--original-is-gone")
	s.nodes.start(node)
	return true
}

// restoreNode takes a node to one of its backups. That may be earlier or later than the one that was restored last.
func restoreNode(s *sequence) bool {
	node := s.pickNode()
	backups := s.model.backupsWith(node)
	if len(backups) == 0 {
		return false
	}
	backup := pickOne(s, backups)
	replaceData(s, node, backup, backup.data)
	return true
}

// restoreModule takes one module to a backup of any node that has had it.
func restoreModule(s *sequence) bool {
	module := pickOne(s, []string{"order", "order", "user"})
	backups := s.model.backupsWith("", module)
	if len(backups) == 0 {
		return false
	}
	backup := pickOne(s, backups)
	replaceData(s, s.model.home[module], backup, backup.data.clone(module), "--only", module)
	return true
}

// restoreModuleAndRestart stops a node again when the modules may not yet have corrected each other.
func restoreModuleAndRestart(s *sequence) bool {
	if !restoreModule(s) {
		return false
	}
	s.write()
	return restartNode(s)
}

// restoreBackup restores data on a stopped node and in the model. For a continuous backup it names the node, and follows the advice of a
// refusal. It returns the data that the restore has replaced, and what the command has printed.
func restoreBackup(s *sequence, node string, backup modelBackup, data shopData, flags ...string) (before shopData, printed string) {
	before = s.model.restore(node, data)
	command := func(from string, more ...string) []string {
		return slices.Concat([]string{"restore", "--from", from}, flags, more)
	}
	if backup.folder != "" {
		return before, s.nodes.mustRun(node, command(backup.folder)...)
	}
	if !backup.at.IsZero() {
		flags = append(flags, "--at", backup.at.UTC().Format(time.RFC3339Nano))
	}
	generation := filepath.Join(s.nodes.backupTo, backup.generation)
	printed, err := s.nodes.runCommand(node, command(filepath.Dir(generation))...)
	switch {
	case strings.Contains(printed, "does not choose between them"):
		printed, err = s.nodes.runCommand(node, command(generation)...)
	case strings.Contains(printed, "the backup has nothing for"): // the time is from an earlier period in which the modules ran on that node
		var only []string
		if len(before) > 0 && !slices.Contains(flags, "--only") {
			only = []string{"--only", strings.Join(before.modules(), ",")}
		}
		printed, err = s.nodes.runCommand(node, command(generation, only...)...)
	}
	if nothingToRestore := len(before) == 0 && !backup.at.IsZero(); !nothingToRestore || !strings.Contains(printed, "all modules have left") {
		require.NoError(s.t, err, printed)
	}
	return before, printed
}

// undoAdvice is what a restore prints about the data that it has replaced.
var undoAdvice = regexp.MustCompile(`the data from before is in (\S+);.* --new-store (\S+)`)

// replaceData stops a node, restores data from a backup over what it has, and starts it.
func replaceData(s *sequence, node string, backup modelBackup, data shopData, flags ...string) {
	s.nodes.stop(node, s.oneIn(4))
	delete(s.model.replaced, node)
	if before, printed := restoreBackup(s, node, backup, data, append(flags, "--replace")...); len(before) > 0 {
		advice := undoAdvice.FindStringSubmatch(printed)
		require.NotNil(s.t, advice, printed)
		s.model.replaced[node] = modelReplaced{data: before, folder: advice[1], newStore: advice[2]}
	}
	s.nodes.start(node)
}

// undoRestore moves the replaced files back, as the restore has printed.
func undoRestore(s *sequence) bool {
	node := s.pickNode()
	replaced, ok := s.model.replaced[node]
	if !ok {
		return false
	}
	s.nodes.stop(node, false)
	s.nodes.record("%s$ mv %s/* %s", node, replaced.folder, s.nodes.dir(node))
	files, err := os.ReadDir(replaced.folder)
	require.NoError(s.t, err)
	for _, file := range files {
		require.NoError(s.t, os.Rename(filepath.Join(replaced.folder, file.Name()), filepath.Join(s.nodes.dir(node), file.Name())))
	}
	delete(s.model.replaced, node)
	s.model.restore(node, replaced.data)
	s.nodes.start(node, "--new-store", replaced.newStore)
	return true
}

// loseNodeForGood starts the modules of node b from the copies that a has kept. Then the operator may find b's newest backup.
func loseNodeForGood(s *sequence) bool {
	modules := s.model.modulesOn("b")
	if len(modules) == 0 || !slices.Equal(modules, s.model.copiesOnA.modules()) {
		return false
	}
	s.nodes.loseDisk("b")
	s.model.loseDisk("b")
	s.await(func() error { return s.nodes.checkAgreement(nil) })
	for _, module := range modules {
		s.nodes.mustRun("a", "move", module, "--to", "a", "--force")
		s.model.force(module)
	}
	if backups := s.model.backupsWith("b", modules[0]); len(backups) > 0 && s.oneIn(2) {
		s.writeAndCheck()
		newest := backups[len(backups)-1]
		replaceData(s, "a", newest, newest.data.clone(modules[0]), "--only", modules[0], "--original-is-gone")
	}
	return true
}

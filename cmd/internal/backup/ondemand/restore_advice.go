package ondemand

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/backup"
	"holon/modules/runtime/db/store"
)

// AddRestoreAdvice adds the suitable restore command to an error about damaged data. It returns other errors unchanged.
//
// The command restores only the given modules, because any other module in the backup belongs to another node.
func AddRestoreAdvice(err error, dir string, modules []string) error {
	if unfinished, ok := errors.AsType[*store.UnfinishedRestoreError](err); ok {
		return &exit.Error{Code: exit.Corrupt, Text: err.Error(),
			Next: RestoreCommand(unfinished.From, dir, restoreOnlyFlagValue(unfinished.From, unfinished.Modules)) + "   (this finishes the restore)"}
	}
	if !errors.Is(err, store.ErrCorrupt) {
		return err
	}
	if lost, ok := errors.AsType[*store.LostStoreError](err); ok && lost.Server != "" {
		return &exit.Error{Code: exit.Corrupt, Text: err.Error(), Next: "holon run --database " + databaseURL(lost.Server) + "   (with --database-prefix if you use one, and --database-modules if only some modules have their data there)" + adviceToContinueWithoutRestore(err)}
	}
	const fileAdvice = "\n    The file is unchanged. restore moves it to a folder replaced-<time> in the data dir. --only MODULE restores only one module."
	var commands []string
	if command := continuousBackupRestoreCommand(dir, modules); command != "" {
		commands = append(commands, command+"   (the continuous backup; if it has the damage too, go back with --at TIME)")
	}
	if last := newestBackup(dir, modules); last != nil {
		commands = append(commands, RestoreCommand(last.Dir, dir, restoreOnlyFlagValue(last.Dir, modules))+"   (the last backup, as of "+last.TakenAt.Format(time.RFC3339)+")")
	}
	next := cmp.Or(strings.Join(commands, "\n    or: "), RestoreCommand("BACKUP", dir, nil)+"   (BACKUP is the folder of a backup; no backup is recorded in this data dir)")
	return &exit.Error{Code: exit.Corrupt, Text: err.Error(), Next: next + fileAdvice + adviceToContinueWithoutRestore(err)}
}

// AddAdviceForMovedDatabase adds advice to the error about a missing database, if the command "holon backup --move" has moved that
// database away. Other errors are returned unchanged.
func AddAdviceForMovedDatabase(err error, s *settings.Settings) error {
	lost, ok := errors.AsType[*store.LostStoreError](err)
	if !ok || lost.Server != "" {
		return err
	}
	m, movedFilesDir := backup.FindMovedStore(s.Config.Data.Dir, lost.StoreID)
	if movedFilesDir == "" {
		return err
	}
	next := "leave this node stopped"
	if remaining := slices.DeleteFunc(slices.Clone(s.Placed), func(p string) bool { return slices.Contains(m.Modules(), p) }); len(remaining) > 0 {
		next = "to run only the other modules here, run the same command with -m " + strings.Join(remaining, ",")
	}
	return &exit.Error{
		Code: exit.Corrupt,
		Text: fmt.Sprintf("the data of module %s was moved away from %s at %s, by holon backup --move", lost.Module, s.Config.Data.Dir, m.TakenAt.Format(time.RFC3339)),
		Next: next + "\n    If no other node has run the module since, you can undo the move: put its files in " + movedFilesDir + " back into the data dir.",
	}
}

// restoreOnlyFlagValue returns the modules to pass to "holon restore --only" for the backup in dir. It returns nil if the
// backup has exactly the given modules, so that the flag is not needed.
func restoreOnlyFlagValue(dir string, modules []string) []string {
	m, err := backup.Read(dir)
	if err == nil && slices.Equal(m.Modules(), slices.Sorted(slices.Values(modules))) {
		return nil
	}
	return modules
}

// adviceToContinueWithoutRestore returns advice on how to start a module with the flag --new-store. It returns "" unless err means
// that the module's database is missing, or was swapped for another database.
func adviceToContinueWithoutRestore(err error) string {
	lost, isLost := errors.AsType[*store.LostStoreError](err)
	other, isOther := errors.AsType[*store.OtherStoreError](err)
	switch {
	case isLost && lost.Journal:
		return "\n    To continue without it, move its journal away, which holds the last commits; then: holon run --new-store " + lost.Module
	case isLost:
		return "\n    To continue with an empty database: holon run --new-store " + lost.Module
	case isOther:
		return "\n    To continue with the present file instead: holon run --new-store " + other.Module
	}
	return ""
}

// RestoreCommand returns the command line that replaces the data in dir with the backup at the given address.
func RestoreCommand(from, dir string, onlyModules []string) string {
	command := fmt.Sprintf("holon restore --from %s --replace --data-dir %s", terminal.ShellQuote(from), terminal.ShellQuote(dir))
	if len(onlyModules) > 0 {
		command += " --only " + strings.Join(onlyModules, ",")
	}
	return command
}

// databaseAddressPattern splits a PostgreSQL address of the form host:port/database into its three parts.
var databaseAddressPattern = regexp.MustCompile(`^(.*?)(:\d+/)(.*)$`)

// databaseURL converts host:port/database into a shell-quoted URL for the flag --database. The host is escaped, because it may be the
// path of a socket.
func databaseURL(serverAddress string) string {
	if m := databaseAddressPattern.FindStringSubmatch(serverAddress); m != nil {
		encode := strings.NewReplacer("%", "%25", "/", "%2F", "@", "%40", "?", "%3F").Replace
		serverAddress = encode(m[1]) + m[2] + encode(m[3])
	}
	return terminal.ShellQuote("postgres://USER@" + serverAddress)
}

// continuousBackupRestoreCommand returns the command that restores the modules from their continuous backup. It returns "" unless all the
// modules are backed up to the same address.
func continuousBackupRestoreCommand(dataDir string, modules []string) string {
	if len(modules) == 0 {
		return ""
	}
	from := continuousBackupAddress(dataDir, modules[0])
	if from == "" || slices.ContainsFunc(modules, func(m string) bool { return continuousBackupAddress(dataDir, m) != from }) {
		return ""
	}
	files, _ := os.ReadDir(dataDir) // files in this folder were just read, so an error is unlikely
	for _, f := range files {
		other, isStateFile := strings.CutSuffix(f.Name(), ".backup")
		if isStateFile && store.IsModule(other) && !slices.Contains(modules, other) && continuousBackupAddress(dataDir, other) == from {
			return RestoreCommand(from, dataDir, modules)
		}
	}
	return RestoreCommand(from, dataDir, nil)
}

// continuousBackupAddress returns the address of the node's folder in a module's continuous backup, or "" if the module has no such backup.
func continuousBackupAddress(dataDir, module string) string {
	state, err := archive.ReadModuleState(dataDir, module)
	if err != nil || state.To == "" || state.Generation == "" {
		return ""
	}
	return strings.TrimSuffix(state.To, "/") + "/" + state.Generation.Node()
}

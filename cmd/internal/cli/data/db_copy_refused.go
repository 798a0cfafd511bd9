package data

import (
	"context"
	"errors"
	"fmt"

	"holon/cmd/internal/backup/ondemand"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/storage"
	"holon/modules/storage/move"
	"holon/modules/storage/postgres"
)

// copyRefused adds the command to type next to an error of db copy.
func copyRefused(p *copying, err error, s *settings.Settings, module string) error {
	running, isRunning := errors.AsType[*move.RunningError](err)
	exists, isThere := errors.AsType[*move.ExistsError](err)
	differ, isDifferent := errors.AsType[*move.MismatchError](err)
	schema := s.Config.DatabasePrefix + module
	again := "type the same again: it starts over with module " + module
	switch {
	case errors.Is(err, context.Canceled):
		return exit.Errorf(again, "interrupted")
	case isRunning:
		return &exit.Error{Code: exit.InUse, Text: running.Error(), Next: "stop them, and type the same again"}
	case isThere && exists.Server:
		return exit.Errorf(fmt.Sprintf(`use another database or --database-prefix. If nobody needs the data there: DROP SCHEMA "%s" CASCADE`, schema), "%v", err)
	case isThere:
		return exit.Errorf("use another folder", "%v", err)
	case isDifferent:
		return exit.Errorf(fmt.Sprintf("one of them was used after a copy that was interrupted. To keep what the server has, move %s to another folder.\n"+
			`    To keep the file: ALTER SCHEMA "%s" RENAME TO "%s_old". Then type the same again`, differ.File, schema, schema), "%v", err)
	case isA[*storage.GrantError](err):
		return exit.Errorf("then type the same again", "%v", err)
	case isA[*storage.OtherProgramError](err):
		return exit.Errorf("copy with that program, or name this program's schemas with --database-prefix", "%v", err)
	case isA[*storage.NoSchemaError](err), postgres.KindOf(err) == postgres.Refused:
		return exit.Errorf("holon db init "+terminal.ShellQuote(postgres.Redact(p.url))+settings.PrefixFlag(s)+" --admin postgres://postgres@HOST", "%v", err)
	case isA[*move.IncompatibleError](err):
		return exit.Errorf("mend that, and "+again, "%v", err)
	case errors.Is(err, move.ErrPendingMigrations):
		return exit.Errorf("start this release on the data once, or copy without --check, which migrates first", "%v", err)
	case isA[*storage.LaterSchemaError](err):
		return &exit.Error{Code: exit.Corrupt, Text: err.Error(), Next: "copy with the release that ran last on this data"}
	case postgres.KindOf(err) == postgres.Unavailable:
		return exit.Errorf(again, "the database server at %s cannot be reached: %v", p.server.Where(), err)
	case datadir.IsDiskFull(err):
		return exit.Errorf("make room there, and "+again, "%v", err)
	case module == "" || isA[*storage.LockedError](err):
		return err
	}
	return ondemand.AdviseRestore(err, p.dir, []string{module})
}

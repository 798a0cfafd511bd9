package settings

import (
	"context"
	"fmt"
	"time"

	"holon/cmd/internal/backup/continuous/target"
	"holon/cmd/internal/terminal/exit"
	"holon/configs/runtime/redact"
)

// OpenBackupTarget opens the folder or S3 bucket of a continuous backup, with the configured keys and certificate authorities. An
// empty address means the setting backup.to. If that setting is empty too, the result is nil. An unreachable target is not an error
// here. The caller must close the target.
func OpenBackupTarget(s *Settings, address string) (*target.Target, error) {
	origin := ""
	if address == "" {
		address, origin = s.Config.Backup.To, fmt.Sprintf(" (backup.to from %s)", s.Origin("backup.to"))
	}
	if address == "" {
		return nil, nil
	}
	roots, err := LoadRootCAs(s)
	if err != nil {
		return nil, err
	}
	t, err := target.Open(address, s.Config.Backup, s.Sources.Env, roots)
	if err != nil {
		return nil, &exit.Error{Code: exit.Config, Text: fmt.Sprintf("cannot use the backup at %q%s: %v", redact.Secrets(address), origin, err),
			Next: "holon config validate"}
	}
	return t, nil
}

// ValidateBackupTarget validates the backup's destination, the setting backup.to, without using the network. It adds likely mistakes to
// s.Warnings.
func ValidateBackupTarget(ctx context.Context, s *Settings) error {
	t, err := OpenBackupTarget(s, "")
	if t == nil {
		return err
	}
	defer t.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	switch same, err := t.SharesDisk(ctx, s.Config.Data.Dir); {
	case err != nil:
		s.Warnings = append(s.Warnings, "backup.to cannot be used now: "+err.Error())
	case same:
		s.Warnings = append(s.Warnings, fmt.Sprintf("backup.to (%s) is on the same disk as the data dir, and would be lost with it: "+
			"name a folder on another disk, and check that it is mounted", t))
	}
	return nil
}

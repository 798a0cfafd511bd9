package settings

import (
	"fmt"

	"holon/cmd/internal/archive/target"
	"holon/cmd/internal/exit"
	"holon/configs"
)

// BackupTarget opens the target of a continuous backup with the settings' keys and authorities. An empty address means backup.to; if that
// is empty too, the target is nil. It only checks: a target that is away is not an error here. The caller closes the target.
func BackupTarget(s *Settings, address string) (*target.Target, error) {
	origin := ""
	if address == "" {
		address, origin = s.Config.Backup.To, fmt.Sprintf(" (backup.to from %s)", s.Origin("backup.to"))
	}
	if address == "" {
		return nil, nil
	}
	roots, err := RootsOf(s)
	if err != nil {
		return nil, err
	}
	t, err := target.Open(address, s.Config.Backup, s.Sources.Env, roots)
	if err != nil {
		return nil, &exit.Error{Code: exit.Config, Text: fmt.Sprintf("use the backup at %q%s: %v", configs.HideSecrets(address), origin, err),
			Next: s.Program.Name + " config validate"}
	}
	return t, nil
}

package cmdutil

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/spf13/cobra"

	"holon/cmd/internal/datadir"
	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/settings"
)

// SettingsAfterMoves returns the settings with the modules that a node would really run, given the moves recorded in its data dir. It
// prints what the moves have changed. Unreadable records are not an error, because the settings may be for another machine or account.
func SettingsAfterMoves(c *cobra.Command, s *settings.Settings) *settings.Settings {
	dir := s.Config.Data.Dir
	name, prefix, _ := credentials.ConfiguredNodeName(s) // Other checks report a bundle that cannot be read.
	if name == "" {
		name, _ = datadir.DefaultNodeName(dir, s.Placed, prefix != "" || len(s.Placed) == len(s.Program.Modules))
	}
	p, err := moves.Open(dir, s.IdentityForModuleMoves(prefix+name), s.Program.Version).PreviewPlacement(s.Program.ModuleNames())
	if err != nil {
		if !errors.Is(err, fs.ErrPermission) && !errors.Is(err, syscall.ENOTDIR) {
			fmt.Fprintln(c.ErrOrStderr(), c.Root().Name()+": warning:", err)
		}
		return s
	}
	for _, line := range p.Messages() {
		fmt.Fprintln(c.ErrOrStderr(), c.Root().Name()+":", line)
	}
	return s.WithModules(p.Modules)
}

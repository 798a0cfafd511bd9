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

// SettingsWithMovedModules returns s with the list of modules that a node would actually run. That list differs from the configured one if
// `holon move` has moved modules to or from the node. The differences are printed.
//
// If the data dir's records of moves are unreadable, s is returned unchanged, because the settings may be meant for another machine or
// account.
func SettingsWithMovedModules(c *cobra.Command, s *settings.Settings) *settings.Settings {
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
	for _, line := range p.DescribeMoves() {
		fmt.Fprintln(c.ErrOrStderr(), c.Root().Name()+":", line)
	}
	return s.WithModules(p.Modules)
}

package tools

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
)

// versionInfo is the output of `holon version -o json`.
type versionInfo struct {
	Version  string `json:"version"`
	Follows  string `json:"follows"`
	Revision string `json:"revision,omitempty"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func newVersionCommand(p program.Program) *cobra.Command {
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "version", Short: "print the version, and the release of holon that it follows", Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			b := versionInfo{Version: p.Version, Follows: program.Release, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
			if info, ok := debug.ReadBuildInfo(); ok {
				for _, s := range info.Settings {
					if s.Key == "vcs.revision" {
						b.Revision = s.Value
					}
				}
			}
			if warning := program.VersionMismatch(); warning != "" {
				fmt.Fprintln(c.ErrOrStderr(), "warning:", warning)
			}
			if output == "json" {
				return terminal.PrintJSON(c, b)
			}
			_, err := fmt.Fprintf(c.OutOrStdout(), "%s %s  %s  %s  follows holon %s\n", p.Name, b.Version, b.Go, b.Platform, b.Follows)
			return err
		},
	}
	output.AddFlag(c)
	return c
}

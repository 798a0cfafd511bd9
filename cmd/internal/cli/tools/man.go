package tools

import (
	"fmt"

	"github.com/spf13/cobra"
)

func NewMan(name string) *cobra.Command {
	return &cobra.Command{
		Use: "man DIR", Short: "write a man page for each command into a folder", Args: cobra.ExactArgs(1),
		Example: "  holon man man1 && man -l man1/" + name + "-backup.1",
		RunE: func(c *cobra.Command, args []string) error {
			if err := writeManPages(c.Root(), args[0]); err != nil {
				return fmt.Errorf("write the man pages: %w", err)
			}
			return nil
		},
	}
}

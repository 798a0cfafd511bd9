package exit

import (
	"strings"

	"github.com/spf13/cobra"
)

// UsageError returns the error for arguments that a command does not take.
func UsageError(c *cobra.Command, text string) error {
	return &Error{Code: Usage, Text: strings.TrimSpace(text), Next: c.CommandPath() + " --help"}
}

package terminal

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"
)

// OutputFormat is the flag -o: a table for people, JSON for programs.
type OutputFormat string

// AddFlag adds the flag to a command.
func (f *OutputFormat) AddFlag(c *cobra.Command) {
	*f = "table"
	c.Flags().VarP(f, "output", "o", "output format: table or json")
}

// Set takes one of the two.
func (f *OutputFormat) Set(text string) error {
	if text != "table" && text != "json" {
		return fmt.Errorf("unknown format %q: use table or json", text)
	}
	*f = OutputFormat(text)
	return nil
}

func (f *OutputFormat) String() string { return string(*f) }

// Type is the word that help shows for the value.
func (f *OutputFormat) Type() string { return "format" }

// PrintJSON prints a value for programs.
func PrintJSON(c *cobra.Command, v any) error {
	e := json.NewEncoder(c.OutOrStdout())
	e.SetIndent("", "  ")
	return e.Encode(v)
}

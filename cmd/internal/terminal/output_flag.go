package terminal

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"
)

// OutputFormat is the value of the flag -o: "table" or "json".
type OutputFormat string

// AddFlag adds the flag -o to a command, with the default "table".
func (f *OutputFormat) AddFlag(c *cobra.Command) {
	*f = "table"
	c.Flags().VarP(f, "output", "o", "output format: table or json")
}

// Set parses the value of the flag -o, and rejects anything but "table" and "json".
func (f *OutputFormat) Set(text string) error {
	if text != "table" && text != "json" {
		return fmt.Errorf("unknown format %q: use table or json", text)
	}
	*f = OutputFormat(text)
	return nil
}

func (f *OutputFormat) String() string { return string(*f) }

// Type returns the name that the help shows for the flag's value.
func (f *OutputFormat) Type() string { return "format" }

// PrintJSON prints v as indented JSON to the command's output.
func PrintJSON(c *cobra.Command, v any) error {
	e := json.NewEncoder(c.OutOrStdout())
	e.SetIndent("", "  ")
	return e.Encode(v)
}

package cmdutil

import (
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holon/cmd/internal/terminal"
	"holon/configs"
)

// AddDataDirFlags adds the flags that say where the data is, and hides the others.
func AddDataDirFlags(c *cobra.Command) {
	configs.AddFlags(c.Flags())
	c.Flags().VisitAll(func(f *pflag.Flag) { f.Hidden = f.Hidden || !slices.Contains([]string{"config", "data-dir"}, f.Name) })
}

// NodeFlagsAsTyped returns the flags by which a command has found its node, each after a space.
func NodeFlagsAsTyped(c *cobra.Command) (line string) {
	for _, name := range []string{"data-dir", "config", "admin"} {
		if f := c.Flags().Lookup(name); f != nil && f.Changed {
			line += " --" + name + " " + terminal.ShellQuote(f.Value.String())
		}
	}
	return line
}

// DaysDuration is a duration that may be in days.
type DaysDuration time.Duration

// Set takes what settings take for a duration.
func (l *DaysDuration) Set(text string) error {
	d, err := configs.ParseDuration(text)
	if err != nil || d < 0 {
		return errors.New("this is not a lifetime: use 90d, 36h, or 0 for no limit")
	}
	*l = DaysDuration(d)
	return nil
}

func (l *DaysDuration) String() string {
	if *l == 0 {
		return "0" // which help leaves out
	}
	return time.Duration(*l).String()
}

// Type is the word that help shows for the value.
func (l *DaysDuration) Type() string { return "duration" }

var HTTPMethods = []string{http.MethodDelete, http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodPatch, http.MethodPost, http.MethodPut}

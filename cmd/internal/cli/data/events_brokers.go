package data

import (
	"fmt"
	"io"
	"strings"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/terminal"
)

// outletTroubles returns lines that say why outlets wait, and what they have dropped.
func outletTroubles(outlets []admin.OutletStatus, now time.Time) string {
	w := new(strings.Builder)
	for _, o := range outlets {
		if o.Reason != "" {
			next := cmdutil.TextIf(o.NextAttempt.After(now), ", next attempt in "+terminal.Ago(now, o.NextAttempt))
			fmt.Fprintf(w, "  !! outlet %s cannot send the events of %s (for %s%s): %s\n", o.Name, o.Module, terminal.Ago(o.Since, now), next, terminal.Printable(o.Reason))
		}
		if o.Dropped > 0 {
			what, replay := o.Drops()
			fmt.Fprintf(w, "  !! %s\n     → holon %s\n", what, replay)
		}
	}
	return w.String()
}

// writeInlets prints the state of each inlet, and its messages since the start of the nodes.
func writeInlets(w io.Writer, inlets []admin.InletStatus, now time.Time) error {
	if len(inlets) == 0 {
		return nil
	}
	fmt.Fprintln(w, "inlets, with their messages since the start")
	t := terminal.NewTable("  INLET", "TO", "STATE", "FOR", "STORED", "REPEATED", "PARKED", "IGNORED", "FROM")
	for _, in := range inlets {
		t.Row("  "+in.Name, in.Module, cmdutil.OrDash(in.State), terminal.Ago(in.Since, now),
			fmt.Sprint(in.Stored), fmt.Sprint(in.Repeated), fmt.Sprint(in.Parked), fmt.Sprint(in.Ignored), in.Kind+" "+in.From)
	}
	if err := t.Print(w); err != nil {
		return err
	}
	for _, in := range inlets {
		if in.Reason != "" {
			fmt.Fprintf(w, "  %sinlet %s on node %s: %s\n", cmdutil.TextIf(in.Failing(), "!! "), in.Name, in.Node, terminal.Printable(in.Reason))
		}
	}
	_, err := fmt.Fprintln(w)
	return err
}

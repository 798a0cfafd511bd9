package inspect

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
)

func newTopCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var output terminal.OutputFormat
	var once bool
	interval := time.Second
	c := &cobra.Command{
		Use: "top", Short: "watch the whole cluster live: nodes, problems, and rates of requests and events",
		Long: "top shows the nodes of the cluster with their modules, and the rates of requests, calls and events between the modules. Below them it " +
			"lists recent incidents. It redraws the screen each second until you press q or Ctrl-C. With -o json, it prints one JSON object per line instead.",
		Example: "  holon top\n  holon top --once\n  holon top -n 5s -o json",
		Args:    cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			if interval < time.Second {
				return exit.UsageError(c, fmt.Sprintf("--interval must be at least 1s, not %s: the nodes are polled once per second", interval))
			}
			ctx, stop := signal.NotifyContext(c.Context(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			var liveMap admin.LiveMap
			n, err := finder.Get(c, e, "/pulse", &liveMap)
			if err != nil {
				return err
			}
			c.SetContext(ctx)
			screen := newRefreshingScreen(e.Out, c.OutOrStdout(), e.Program.Name)
			if terminal.IsTerminal(e.In) && screen.terminal != nil && !once {
				stopReading, err := quitOnKey(ctx, e.In.(*os.File), stop)
				if err != nil {
					return err
				}
				defer stopReading()
			}
			tick := time.NewTicker(interval)
			defer tick.Stop()
			for {
				if output == "json" {
					err = json.NewEncoder(c.OutOrStdout()).Encode(liveMap)
				} else {
					err = screen.draw(func(width int) []string { return renderTopScreen(liveMap, time.Now(), width) })
				}
				if err != nil || once {
					return err
				}
				select {
				case <-ctx.Done():
				case <-tick.C:
					liveMap = pollClusterMap(c, e, &finder, &n, liveMap)
				}
				if ctx.Err() != nil {
					return nil //nolint:nilerr // q and Ctrl-C are the normal ways to exit
				}
			}
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	c.Flags().DurationVarP(&interval, "interval", "n", interval, "time between two updates")
	c.Flags().BoolVar(&once, "once", false, "print one screen and exit")
	return c
}

// pollClusterMap fetches the cluster's current nodes and traffic rates. If no node responds, it returns the previous result with an
// error message. That result has no nodes or rates, so that old values are not mistaken for current ones.
func pollClusterMap(c *cobra.Command, e program.CommandEnvironment, finder *cmdutil.NodeFinder, n *admin.Client, last admin.LiveMap) (current admin.LiveMap) {
	if finder.Poll(c, e, n, "/pulse", &current) == nil {
		return current
	}
	last.Rows, last.Edges, last.Moves = []admin.LiveMapRow{}, []admin.LiveMapEdge{}, nil
	last.Work = nil
	last.Problems = []admin.ClusterProblem{{Text: "node " + n.Name + " does not respond; still trying"}}
	return last
}

// renderTopScreen renders one screen of `holon top`. It shows totals, problems and moving modules, then a table of nodes and a table of
// traffic, and then the recent incidents. A width of 0 means no limit.
func renderTopScreen(p admin.LiveMap, now time.Time, width int) []string {
	nodes, requests, failed := 0, 0.0, 0.0
	for _, r := range p.Rows {
		if r.State != admin.StateLost {
			nodes += r.Nodes
		}
	}
	for _, l := range p.Edges {
		if l.Kind == admin.EdgeHTTP {
			requests, failed = requests+l.PerSecond, failed+l.FailedPerSecond
		}
	}
	out := []string{fmt.Sprintf("cluster %.8s   %s   %s requests/s   %s failed/s   %s",
		cmdutil.OrDash(p.Cluster), terminal.Plural(nodes, "node", "nodes"), cmdutil.FormatRate(requests), cmdutil.FormatRate(failed), now.Format(time.TimeOnly))}
	if len(p.Rows) == 0 { // No node has responded, so omit the totals.
		out[0] = fmt.Sprintf("cluster %.8s   %s", cmdutil.OrDash(p.Cluster), now.Format(time.TimeOnly))
	}
	for _, t := range p.Problems {
		line := "! " + t.Text
		if !t.Since.IsZero() {
			line += " (" + terminal.Ago(t.Since, now) + ")"
		}
		if t.Command != "" {
			line += "   " + t.Command
		}
		out = append(out, cmdutil.WrapLine(terminal.Printable(line), width, 2)...)
	}
	for _, m := range p.Moves {
		out = append(out, cmdutil.WrapLine(terminal.Printable(m), width, 2)...)
	}
	return slices.Concat(out, []string{""}, tableLines(p, now, width), incidentLines(p.Incidents, now, width))
}

// tableLines renders the tables of nodes and traffic, side by side if they fit into width.
func tableLines(p admin.LiveMap, now time.Time, width int) []string {
	left, right := nodeTableLines(p.Rows, now), trafficTableLines(p.Edges)
	if len(right) < 2 {
		return left
	}
	if side := joinSideBySide(left, right); width == 0 || maxWidth(side) <= width {
		return side
	}
	return slices.Concat(left, []string{""}, right)
}

// maxIncidentsShown limits the incidents on the screen. The JSON output has all of them.
const maxIncidentsShown = 5

// incidentLines renders the newest incidents, after an empty line. It returns nil if there are none.
func incidentLines(incidents []admin.Incident, now time.Time, width int) []string {
	if len(incidents) == 0 {
		return nil
	}
	out := []string{"", "RECENT INCIDENTS"}
	for _, i := range incidents[:min(len(incidents), maxIncidentsShown)] {
		prefix := fmt.Sprintf("%-13s ", terminal.Ago(i.At, now)+" ago")
		out = append(out, cmdutil.WrapLine(prefix+terminal.Printable(i.Text), width, len(prefix))...)
	}
	return out
}

func nodeTableLines(rows []admin.LiveMapRow, now time.Time) []string {
	t := terminal.NewTable("NODE", "STATE", "MODULES")
	for _, r := range rows {
		name, state := r.ID, r.State
		if r.Nodes > 1 {
			name += fmt.Sprintf(" ×%d", r.Nodes)
		}
		if !r.Since.IsZero() {
			state += " " + terminal.Ago(r.Since, now)
		}
		if r.NoDataReason != "" {
			state += ", " + r.NoDataReason
		}
		names := make([]string, len(r.Modules))
		for i, m := range r.Modules {
			if names[i] = m.Name; m.State != r.State && r.State == "ready" {
				names[i] += " (" + m.State + ")"
			}
		}
		t.Row(name, state, cmdutil.OrDash(strings.Join(names, " ")))
	}
	return t.Lines()
}

// moduleTrafficKey identifies the traffic from one module to another, summed over all nodes.
type moduleTrafficKey struct{ from, to, place string }

// trafficTableLines renders the table of calls and events between modules. edges has the traffic per node, and the table sums it per
// module.
func trafficTableLines(edges []admin.LiveMapEdge) []string {
	var order []moduleTrafficKey
	sums := make(map[moduleTrafficKey]*admin.LiveMapEdge)
	for _, l := range edges {
		if l.Kind == admin.EdgeHTTP {
			continue
		}
		f := moduleTrafficKey{cmdutil.ModuleOfEndpoint(l.From), "→ " + cmdutil.ModuleOfEndpoint(l.To), l.Place}
		if l.Kind == admin.EdgeEvent {
			f.to = "⇢ " + cmp.Or(l.Subscriber, cmdutil.ModuleOfEndpoint(l.To)) // An edge from an inlet has no subscriber.
		}
		sum := sums[f]
		if sum == nil {
			sum = &admin.LiveMapEdge{Kind: l.Kind}
			sums[f], order = sum, append(order, f)
		}
		if all := sum.PerSecond + l.PerSecond; all > 0 {
			sum.MeanMS = (sum.MeanMS*sum.PerSecond + l.MeanMS*l.PerSecond) / all
		}
		sum.PerSecond, sum.FailedPerSecond = sum.PerSecond+l.PerSecond, sum.FailedPerSecond+l.FailedPerSecond
		sum.Waiting, sum.Open, sum.Parked = sum.Waiting+l.Waiting, sum.Open+l.Open, sum.Parked+l.Parked
	}
	t := terminal.NewTable("FROM → TO", "PLACE", "RATE", "FAILED", "MEAN", "WAITING")
	for _, f := range order {
		l := sums[f]
		mean, waiting := terminal.Dash, fmt.Sprint(l.Waiting)
		if l.MeanMS > 0 {
			mean = cmdutil.FormatShortDuration(time.Duration(l.MeanMS * float64(time.Millisecond)))
		}
		if l.Kind == admin.EdgeEvent {
			waiting = terminal.Plural(l.Open, "event", "events")
		}
		if l.Parked > 0 {
			waiting += fmt.Sprintf(", %d parked", l.Parked)
		}
		t.Row(f.from+" "+f.to, f.place, cmdutil.FormatRatePerSecond(l.PerSecond), cmdutil.FormatRatePerSecond(l.FailedPerSecond), mean, waiting)
	}
	return t.Lines()
}

// refreshingScreen displays output that is refreshed repeatedly. On a terminal, each refresh overwrites the previous one. In a file or pipe,
// each refresh is appended.
type refreshingScreen struct {
	terminal *os.File
	out      io.Writer
	hasDrawn bool
}

func newRefreshingScreen(to, out io.Writer, program string) *refreshingScreen {
	if !terminal.IsTerminal(to) {
		return &refreshingScreen{out: out}
	}
	return &refreshingScreen{terminal: to.(*os.File), out: &terminal.SafeWriter{To: to, Colours: true, Program: program}}
}

// draw refreshes the screen with the lines that the callback returns for the window's width. On a terminal, it cuts the lines to fit
// the window.
func (s *refreshingScreen) draw(lines func(width int) []string) error {
	var b strings.Builder
	if s.terminal == nil {
		if s.hasDrawn {
			b.WriteString("\n")
		}
		for _, l := range lines(0) {
			b.WriteString(l + "\n")
		}
	} else {
		width, height := terminal.WindowSize(s.terminal)
		all := lines(width)
		if height > 1 && len(all) > height-1 { // The cursor needs the last row.
			all = append(all[:height-2:height-2], "…")
		}
		if !s.hasDrawn {
			b.WriteString("\x1b[2J")
		}
		b.WriteString("\x1b[H")
		for _, l := range all {
			b.WriteString(terminal.TruncateToWidth(l, width) + "\x1b[K\n")
		}
		b.WriteString("\x1b[J")
	}
	s.hasDrawn = true
	_, err := io.WriteString(s.out, b.String())
	return err
}

// joinSideBySide joins two blocks of lines into two columns.
func joinSideBySide(left, right []string) []string {
	wide := maxWidth(left) + 3
	out := make([]string, max(len(left), len(right)))
	left, right = slices.Concat(left, out), slices.Concat(right, out) // Pad both with empty lines.
	for i := range out {
		out[i] = strings.TrimRight(left[i]+strings.Repeat(" ", wide-terminal.Width(left[i]))+right[i], " ")
	}
	return out
}

func maxWidth(lines []string) (most int) {
	for _, l := range lines {
		most = max(most, terminal.Width(l))
	}
	return most
}

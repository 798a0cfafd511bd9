package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/process/fleet"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/configs"
)

// customersFor is the length of a run with neither a command nor --for.
const customersFor = time.Minute

// Options are the flags and arguments of holon chaos.
type Options struct {
	Program program.Program
	Env     []string
	// Binary is how the user has named the program, such as ./bin/shop. Empty means the program's name.
	Binary string
	// Log gets the progress and the output of the commands. Several goroutines write to it.
	Log io.Writer

	Seed                    uint64
	For, RTT                time.Duration
	Apart, Faults, Optional []string
	Settings                fleet.Sources
	Command                 []string
	Check                   string
	Narrow                  bool
}

// Run makes a run, and more runs to narrow down a failure. It returns a report, an error, or both if the run has proved nothing or could
// not be narrowed down. When it returns, its processes and files are gone.
func Run(ctx context.Context, o Options) (*Report, error) {
	first, err := prepare(o)
	if err != nil {
		return nil, err
	}
	o = first.Options
	if notice := first.settings.Notice(); notice != "" {
		fmt.Fprintln(o.Log, notice)
	}
	fmt.Fprintf(o.Log, "seed %d, starting %s: %s\n", o.Seed, terminal.Plural(len(first.nodes), "node", "nodes"), first.nodes)
	report, err := first.make(ctx)
	if err != nil {
		return nil, unmade(err)
	}
	report.Repeat, report.Unproved = o.commandLine(), len(report.Findings) == 0 && !first.met
	switch {
	case len(symptoms(report)) > 0 && o.Narrow:
		fmt.Fprintln(o.Log, "the run has failed; looking for the cause on fresh nodes (--narrow=false skips this)")
		try := func(ctx context.Context, faults []fault, total time.Duration) (Report, error) {
			again := run{Options: o, nodes: first.nodes, settings: first.settings, faults: faults, warnings: o.Log}
			again.For, again.Log = total, io.Discard
			return again.make(ctx)
		}
		if report.Cause, err = (narrowing{Options: o, try: try, first: report}).cause(ctx, first.faults); ctx.Err() != nil {
			report.Cause = &Cause{Text: "unknown, because the search was interrupted"}
		} else if err != nil {
			report.Cause = &Cause{Text: "unknown, because a further run could not be made: " + err.Error()}
		}
	case !report.Unproved:
	case len(first.outages()) > 0:
		return &report, &exit.Error{Code: exit.Unavailable, Text: "no request came during a fault, so the run proves nothing",
			Next: "have the command send its requests to $CHAOS_URL, and repeat it for longer, as with --for 30s"}
	default:
		return &report, &exit.Error{Code: exit.Unavailable, Text: "no request reached a route, so the run proves nothing",
			Next: "have the command send its requests to $CHAOS_URL"}
	}
	return &report, nil
}

// prepare checks the options, and returns the first run.
func prepare(o Options) (r *run, err error) {
	misuse := func(err error) error {
		return &exit.Error{Code: exit.Usage, Text: err.Error(), Next: "holon chaos --help"}
	}
	if o.For < 0 || o.RTT < 0 || o.RTT > time.Second {
		return nil, misuse(errors.New("--for must not be negative, and --rtt must be from 0 to 1s"))
	}
	if at := slices.IndexFunc(o.Optional, func(m string) bool { return !o.Program.HasModule(m) }); at >= 0 {
		return nil, misuse(fmt.Errorf("--optional %q: unknown module; the modules are %s", o.Optional[at], strings.Join(o.Program.ModuleNames(), ", ")))
	}
	switch {
	case !o.Program.HasModule("gateway"):
		return nil, misuse(errors.New("this program has no gateway module, and chaos needs it to send requests and to record failures"))
	case len(o.Command) > 0:
		if _, err := exec.LookPath(o.Command[0]); err != nil {
			return nil, misuse(fmt.Errorf("cannot run the command: %w; write ./NAME for a file in this folder, and sh -c 'LINE' for a line of shell", err))
		}
	case !o.Program.HasModule("user") || !o.Program.HasModule("order"):
		return nil, needsCommand("they need the modules user and order")
	case o.For == 0:
		o.For = customersFor
	}
	r = &run{Options: o, warnings: o.Log}
	if r.nodes, err = o.Program.GroupModules(o.Apart); err != nil {
		return nil, misuse(err)
	}
	if r.faults, err = r.nodes.choose(o.Program.Modules, o.Faults); err != nil {
		return nil, misuse(err)
	}
	if len(r.faults) == 0 && len(o.Faults) == 0 {
		return nil, misuse(errors.New("this placement has no target for any fault; put a module on another node with --apart"))
	}
	o.Settings.Defaults = map[string]string{"delivery.retry": retryPauses}
	if r.settings, err = fleet.LoadSettings(o.Program, o.Settings); err != nil {
		return nil, err
	}
	r.Settings.Set = r.settings.Set // from here on it is only printed
	return r, nil
}

func needsCommand(why string) error {
	return &exit.Error{Code: exit.Usage, Text: "the demo's customers cannot use this program: " + why,
		Next: "name a command that sends requests to $CHAOS_URL: holon chaos -- COMMAND"}
}

// unmade gives an error an exit code other than that of findings.
func unmade(err error) error {
	if known, ok := errors.AsType[*exit.Error](err); ok && known.Code != exit.Failed {
		return err
	}
	return &exit.Error{Code: exit.Unavailable, Text: "the run could not be made: " + err.Error()}
}

// commandLine is what a user types for these options.
func (o Options) commandLine() string {
	words := []string{terminal.ShellQuote(cmp.Or(o.Binary, o.Program.Name)), "chaos", "--seed", fmt.Sprint(o.Seed)}
	flag := func(name string, values ...string) {
		for _, value := range values {
			if value != "" && value != "0s" {
				words = append(words, "--"+name, terminal.ShellQuote(configs.HideSecrets(value)))
			}
		}
	}
	flag("for", o.For.String())
	flag("apart", o.Apart...)
	flag("faults", strings.Join(o.Faults, ","))
	flag("rtt", o.RTT.String())
	flag("optional", strings.Join(o.Optional, ","))
	flag("config", o.Settings.File)
	flag("use", strings.Join(o.Settings.Use, ","))
	flag("set", o.Settings.Set...)
	flag("check", o.Check)
	for i, word := range o.Command {
		if i == 0 {
			words = append(words, "--")
		}
		words = append(words, terminal.ShellQuote(configs.HideSecrets(word)))
	}
	return strings.Join(words, " ")
}

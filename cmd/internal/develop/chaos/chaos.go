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
	"holon/configs/runtime/redact"
)

// defaultCustomersDuration is how long the simulated customers send requests, if the user gives neither a load command nor --for.
const defaultCustomersDuration = time.Minute

// Options are the flags and arguments of the command "holon chaos".
type Options struct {
	Program program.Program
	Env     []string
	// Binary is the path by which the user has run the program, such as ./bin/shop. The default is the program's name.
	Binary string
	// Log receives the progress and the output of the user's commands. Several goroutines write to it.
	Log io.Writer

	Seed                    uint64
	Duration, RTT           time.Duration
	Apart, Faults, Optional []string
	Settings                fleet.SettingsSources
	Command                 []string
	Check                   string
	Narrow                  bool
}

// Run tests the program under load while it injects faults. If the test fails, Run repeats it with fewer faults to find the cause. If
// no traffic was exposed to a fault, Run returns both a report and an error. When Run returns, all of its processes and files are
// gone.
func Run(ctx context.Context, o Options) (*Report, error) {
	first, err := newTestFromOptions(o)
	if err != nil {
		return nil, err
	}
	o = first.Options
	if notice := first.settings.OmittedSettingsMessage(); notice != "" {
		fmt.Fprintln(o.Log, notice)
	}
	fmt.Fprintf(o.Log, "seed %d, starting %s: %s\n", o.Seed, terminal.Plural(len(first.placement), "node", "nodes"), first.placement)
	report, err := first.execute(ctx)
	if err != nil {
		return nil, wrapAsCouldNotRun(err)
	}
	report.RepeatCommand, report.Unproved = o.commandLine(), len(report.Findings) == 0 && !first.hadTraffic
	switch {
	case len(unexplainedFailures(report)) > 0 && o.Narrow:
		fmt.Fprintln(o.Log, "the run has failed; looking for the cause on fresh nodes (--narrow=false skips this)")
		try := func(ctx context.Context, faults []fault, total time.Duration) (Report, error) {
			again := chaosTest{Options: o, placement: first.placement, settings: first.settings, faults: faults, warnings: o.Log}
			again.Duration, again.Log = total, io.Discard
			return again.execute(ctx)
		}
		if report.Cause, err = (failureCauseSearch{Options: o, runTrial: try, firstReport: report}).findCause(ctx, first.faults); ctx.Err() != nil {
			report.Cause = &FailureCause{Text: "unknown, because the search was interrupted"}
		} else if err != nil {
			report.Cause = &FailureCause{Text: "unknown, because a further run could not be made: " + err.Error()}
		}
	case !report.Unproved:
	case len(first.outageFaults()) > 0:
		return &report, &exit.Error{Code: exit.Unavailable, Text: "no request came during a fault, so the run proves nothing",
			Next: "make the command send its requests to $CHAOS_URL, and run it for longer, as with --for 30s"}
	default:
		return &report, &exit.Error{Code: exit.Unavailable, Text: "no request reached a route, so the run proves nothing",
			Next: "make the command send its requests to $CHAOS_URL"}
	}
	return &report, nil
}

// newTestFromOptions validates the options, and prepares the test with all selected faults. It starts nothing.
func newTestFromOptions(o Options) (r *chaosTest, err error) {
	usageError := func(err error) error {
		return &exit.Error{Code: exit.Usage, Text: err.Error(), Next: "holon chaos --help"}
	}
	if o.Duration < 0 || o.RTT < 0 || o.RTT > time.Second {
		return nil, usageError(errors.New("--for must not be negative, and --rtt must be from 0 to 1s"))
	}
	if at := slices.IndexFunc(o.Optional, func(m string) bool { return !o.Program.HasModule(m) }); at >= 0 {
		return nil, usageError(fmt.Errorf("--optional %q: unknown module; the modules are %s", o.Optional[at], strings.Join(o.Program.ModuleNames(), ", ")))
	}
	switch {
	case !o.Program.HasModule("gateway"):
		return nil, usageError(errors.New("this program has no gateway module, and chaos needs it to send requests and to record failures"))
	case len(o.Command) > 0:
		if _, err := exec.LookPath(o.Command[0]); err != nil {
			return nil, usageError(fmt.Errorf("cannot run the command: %w; write ./NAME for a file in this folder, and sh -c 'LINE' for a line of shell", err))
		}
	case !o.Program.HasModule("user") || !o.Program.HasExampleShop():
		return nil, loadCommandRequiredError("they need the modules user and order that come with holon")
	case o.Duration == 0:
		o.Duration = defaultCustomersDuration
	}
	r = &chaosTest{Options: o, warnings: o.Log}
	if r.placement, err = o.Program.AssignModulesToNodes(o.Apart); err != nil {
		return nil, usageError(err)
	}
	if r.faults, err = r.placement.selectFaults(o.Program.Modules, o.Faults); err != nil {
		return nil, usageError(err)
	}
	if len(r.faults) == 0 && len(o.Faults) == 0 {
		return nil, usageError(errors.New("this placement has no target for any fault; put a module on another node with --apart"))
	}
	o.Settings.Defaults = map[string]string{"delivery.retry": deliveryRetryDelays}
	if r.settings, err = fleet.LoadSettings(o.Program, o.Settings); err != nil {
		return nil, err
	}
	r.Settings.Set = r.settings.RedactedSet // from here on the value is only printed
	return r, nil
}

// loadCommandRequiredError reports that the built-in traffic generator, which simulates shop customers, does not fit this program. The
// error advises the user to give a command that sends requests.
func loadCommandRequiredError(reason string) error {
	return &exit.Error{Code: exit.Usage, Text: "the demo's customers cannot use this program: " + reason,
		Next: "name a command that sends requests to $CHAOS_URL: holon chaos -- COMMAND"}
}

// wrapAsCouldNotRun marks an error that kept the test from running. It ensures that the exit code differs from 1, which means that the test
// found defects.
func wrapAsCouldNotRun(err error) error {
	if known, ok := errors.AsType[*exit.Error](err); ok && known.Code != exit.Failed {
		return err
	}
	return &exit.Error{Code: exit.Unavailable, Text: "the run could not be made: " + err.Error()}
}

// commandLine returns the shell command that repeats a run with these options. Secrets are hidden.
func (o Options) commandLine() string {
	args := []string{terminal.ShellQuote(cmp.Or(o.Binary, o.Program.Name)), "chaos", "--seed", fmt.Sprint(o.Seed)}
	flag := func(name string, values ...string) {
		for _, value := range values {
			if value != "" && value != "0s" {
				args = append(args, "--"+name, terminal.ShellQuote(redact.Secrets(value)))
			}
		}
	}
	flag("for", o.Duration.String())
	flag("apart", o.Apart...)
	flag("faults", strings.Join(o.Faults, ","))
	flag("rtt", o.RTT.String())
	flag("optional", strings.Join(o.Optional, ","))
	flag("config", o.Settings.File)
	flag("use", strings.Join(o.Settings.Use, ","))
	flag("set", o.Settings.Set...)
	flag("check", o.Check)
	for i, arg := range o.Command {
		if i == 0 {
			args = append(args, "--")
		}
		args = append(args, terminal.ShellQuote(redact.Secrets(arg)))
	}
	return strings.Join(args, " ")
}

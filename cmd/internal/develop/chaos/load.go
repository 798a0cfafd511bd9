package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"holon/cmd/internal/develop/demo"
	"holon/cmd/internal/process/fleet"
	"holon/cmd/internal/terminal/exit"
)

// load sends the requests of a run. Its methods put what is wrong with the program into the report, and return only other errors.
type load interface {
	// drive sends requests until open ends, and finishes those that have begun.
	drive(ctx, open context.Context, r *Report) error
	// check runs after all events are delivered.
	check(ctx context.Context, r *Report) error
}

// commands are the team's own command and check. Either may be missing.
type commands struct {
	Options
	fleet *fleet.Fleet
	env   []string
}

func newCommands(o Options, f *fleet.Fleet) (*commands, error) {
	dir := filepath.Join(f.Dir, "chaos-dir")
	env := []string{"CHAOS_URL=" + f.URL(), fmt.Sprint("CHAOS_SEED=", o.Seed), "CHAOS_DIR=" + dir}
	return &commands{Options: o, fleet: f, env: env}, os.Mkdir(dir, 0o700)
}

func (c *commands) drive(ctx, open context.Context, r *Report) error {
	for r.Rounds == 0 || c.For > 0 && open.Err() == nil {
		r.Rounds++
		failure, err := c.run(ctx, c.Command, r.Rounds)
		switch {
		case failure != nil && c.For > 0:
			r.add(commandFailed, "", "the command failed in round %d (%s)", r.Rounds, failure)
		case failure != nil:
			r.add(commandFailed, "", "the command failed (%s)", failure)
		}
		if failure != nil || err != nil {
			return err
		}
	}
	return nil
}

// The exit codes of a shell for a command that it cannot run or find.
const notExecutable, notFound = 126, 127

func (c *commands) check(ctx context.Context, r *Report) error {
	if c.Check == "" {
		return nil
	}
	failure, err := c.run(ctx, []string{"/bin/sh", "-c", c.Check}, r.Rounds)
	switch {
	case failure == nil:
	case len(r.Findings) == 0 && (failure.ExitCode() == notExecutable || failure.ExitCode() == notFound):
		return &exit.Error{Code: exit.Unavailable, Text: fmt.Sprintf("the shell could not run the check (%s)", failure),
			Next: "write --check ./NAME for a file in this folder, and make it executable"}
	default:
		r.add(checkFailed, "", "the check failed (%s)", failure)
	}
	return err
}

// run returns the failure of a command that has run, or an error.
func (c *commands) run(ctx context.Context, argv []string, round int) (*exec.ExitError, error) {
	err := c.fleet.Run(ctx, argv, append(slices.Clip(c.env), fmt.Sprint("CHAOS_ROUND=", round)), c.Log, c.Log)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if failure, ok := errors.AsType[*exec.ExitError](err); ok {
		return failure, nil
	}
	return nil, err
}

// customersRate is how many requests the customers make in a second.
const customersRate = 40

// customers are those of holon demo. They retry as a good client does, so no request may fail in the end.
type customers struct{ *demo.Crowd }

func newCustomers(ctx context.Context, f *fleet.Fleet) (customers, error) {
	c := customers{demo.NewCrowd(f.URL)}
	ctx, cancel := context.WithTimeout(ctx, recoverWithin)
	defer cancel()
	if err := c.Register(ctx); err != nil {
		return c, needsCommand(err.Error())
	}
	return c, nil
}

func (c customers) drive(ctx, open context.Context, r *Report) error {
	finish, giveUp := context.WithCancel(ctx)
	defer giveUp()
	c.Buy(open, finish, customersRate)
	<-open.Done()
	late := time.AfterFunc(recoverWithin, giveUp)
	c.Wait()
	switch tally := c.Tally(); {
	case !late.Stop():
		r.add(commandFailed, "", "the customers' requests still failed %s after the last fault", recoverWithin)
	case tally.Failed > 0 && tally.Orders == 0:
		return needsCommand(tally.Fault)
	case tally.Failed > 0:
		r.add(commandFailed, "", "%d of the customers' requests failed for good; the last: %s", tally.Failed, tally.Fault)
	}
	return ctx.Err()
}

func (c customers) check(ctx context.Context, r *Report) error {
	ctx, cancel := context.WithTimeout(ctx, recoverWithin)
	defer cancel()
	defer c.Wait() // it closes the connections
	if counted, err := c.Counted(ctx); err != nil {
		r.add(checkFailed, "", "the customers could not read their accounts: %v", err)
	} else if orders := c.Tally().Orders; counted != orders {
		r.add(checkFailed, "", "%d orders were confirmed to customers, but their accounts count %d", orders, counted)
	}
	return nil
}

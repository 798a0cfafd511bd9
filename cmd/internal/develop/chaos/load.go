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

// loadGenerator generates the traffic of a chaos test, and checks the program's data afterwards. Its methods add any defect of the program to
// the report. They return an error only if the test itself cannot continue.
type loadGenerator interface {
	// sendRequests sends requests until loadCtx ends, and finishes the requests that are in progress.
	sendRequests(ctx, loadCtx context.Context, r *Report) error
	// verifyData verifies the program's data. It runs after all events are delivered.
	verifyData(ctx context.Context, r *Report) error
}

// commandLoadGenerator generates traffic with the user's own command, and verifies the result with the command in --check. Either command may
// be missing.
type commandLoadGenerator struct {
	Options
	fleet *fleet.Fleet
	env   []string
}

func newCommandLoadGenerator(o Options, f *fleet.Fleet) (*commandLoadGenerator, error) {
	dir := filepath.Join(f.Dir, "chaos-dir")
	env := []string{"CHAOS_URL=" + f.URL(), fmt.Sprint("CHAOS_SEED=", o.Seed), "CHAOS_DIR=" + dir}
	return &commandLoadGenerator{Options: o, fleet: f, env: env}, os.Mkdir(dir, 0o700)
}

func (c *commandLoadGenerator) sendRequests(ctx, loadCtx context.Context, r *Report) error {
	for r.Rounds == 0 || c.Duration > 0 && loadCtx.Err() == nil {
		r.Rounds++
		failure, err := c.runUserCommand(ctx, c.Command, r.Rounds)
		switch {
		case failure != nil && c.Duration > 0:
			r.addFinding(commandFailed, "", "the command failed in round %d (%s)", r.Rounds, failure)
		case failure != nil:
			r.addFinding(commandFailed, "", "the command failed (%s)", failure)
		}
		if failure != nil || err != nil {
			return err
		}
	}
	return nil
}

// The exit codes with which a shell reports that it cannot run or find a command.
const exitNotExecutable, exitNotFound = 126, 127

func (c *commandLoadGenerator) verifyData(ctx context.Context, r *Report) error {
	if c.Check == "" {
		return nil
	}
	failure, err := c.runUserCommand(ctx, []string{"/bin/sh", "-c", c.Check}, r.Rounds)
	switch {
	case failure == nil:
	case len(r.Findings) == 0 && (failure.ExitCode() == exitNotExecutable || failure.ExitCode() == exitNotFound):
		return &exit.Error{Code: exit.Unavailable, Text: fmt.Sprintf("the shell could not run the check (%s)", failure),
			Next: "write --check ./NAME for a file in this folder, and make it executable"}
	default:
		r.addFinding(checkFailed, "", "the check failed (%s)", failure)
	}
	return err
}

// runUserCommand runs the user's load command or check command. The first result is set if the command ran and failed. The second is
// set if the command could not run, or ctx has ended.
func (c *commandLoadGenerator) runUserCommand(ctx context.Context, argv []string, round int) (*exec.ExitError, error) {
	err := c.fleet.RunCommand(ctx, argv, append(slices.Clip(c.env), fmt.Sprint("CHAOS_ROUND=", round)), c.Log, c.Log)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if failure, ok := errors.AsType[*exec.ExitError](err); ok {
		return failure, nil
	}
	return nil, err
}

// customerRequestsPerSecond is the total request rate of the simulated customers.
const customerRequestsPerSecond = 40

// customerLoadGenerator generates traffic with the demo's simulated customers, if the user gives no load command. They retry as a good client
// does, so every request must succeed in the end.
type customerLoadGenerator struct{ *demo.Customers }

func newCustomerLoadGenerator(ctx context.Context, f *fleet.Fleet) (customerLoadGenerator, error) {
	c := customerLoadGenerator{demo.NewCustomers(f.URL)}
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	if err := c.Register(ctx); err != nil {
		return c, loadCommandRequiredError(err.Error())
	}
	return c, nil
}

func (c customerLoadGenerator) sendRequests(ctx, loadCtx context.Context, r *Report) error {
	requestCtx, cancelRequests := context.WithCancel(ctx)
	defer cancelRequests()
	c.StartBuying(loadCtx, requestCtx, customerRequestsPerSecond)
	<-loadCtx.Done()
	timeout := time.AfterFunc(recoveryTimeout, cancelRequests)
	c.Wait()
	switch stats := c.Stats(); {
	case !timeout.Stop():
		r.addFinding(commandFailed, "", "the customers' requests still failed %s after the last fault", recoveryTimeout)
	case stats.Failed > 0 && stats.Orders == 0:
		return loadCommandRequiredError(stats.LastError)
	case stats.Failed > 0:
		r.addFinding(commandFailed, "", "%d of the customers' requests failed with an error that a retry cannot fix; the last error: %s", stats.Failed, stats.LastError)
	}
	return ctx.Err()
}

func (c customerLoadGenerator) verifyData(ctx context.Context, r *Report) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	defer c.Wait() // Wait closes the connections
	if counted, err := c.CountOrders(ctx); err != nil {
		r.addFinding(checkFailed, "", "the customers could not read their accounts: %v", err)
	} else if orders := c.Stats().Orders; counted != orders {
		r.addFinding(checkFailed, "", "%d orders were confirmed to customers, but their accounts count %d", orders, counted)
	}
	return nil
}

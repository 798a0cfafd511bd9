package start

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/develop/demo"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/wake"
)

const (
	// maxDemoRate limits the load, in requests per second. The demo is for watching, not for benchmarks.
	maxDemoRate = 200
	// secondsPerStatusLine is the interval between status lines if the output is not a terminal.
	secondsPerStatusLine = 5
	// finishTimeout limits how long the demo waits at its end for the last requests to finish and for all orders to be counted.
	finishTimeout = 30 * time.Second
)

func newDemoCommand(e program.CommandEnvironment) *cobra.Command {
	var rate int
	var duration time.Duration
	var split bool
	c := &cobra.Command{
		Use: "demo", Short: "run three nodes with simulated customers, and see what happens when a node dies",
		Long: "demo runs three nodes on free ports, with their data in a temporary folder, and opens the console. Simulated customers place orders, " +
			"and retry refused requests. At the end, demo reports whether a request failed, and whether each order was counted once. It leaves no " +
			"file or process behind, and does not affect nodes that already run.\n\n" +
			"Press k to kill a node, as kill -9 does, and r to start it again. It also starts again by itself after 10 seconds. A node that you " +
			"drain is stopped, and starts again in the same way.\n\n" +
			"With --split, the demo begins as one process. Press s to start two empty nodes and move order and user to them under load, and m to " +
			"move both back. If you press no key, it splits after 8 seconds.",
		Example: "  holon demo\n  holon demo --split\n  holon demo --for 30s",
		Args:    cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			if rate < 1 || rate > maxDemoRate {
				return exit.UsageError(c, fmt.Sprintf("--rate must be from 1 to %d, not %d", maxDemoRate, rate))
			}
			restore, err := terminal.EnableSingleKeyInput(e.In)
			if err != nil {
				return fmt.Errorf("cannot read keys from the terminal: %w", err)
			}
			defer restore()
			return runDemo(c, e, rate, duration, split)
		},
	}
	c.Flags().IntVar(&rate, "rate", 40, fmt.Sprintf("requests per second, up to %d", maxDemoRate))
	c.Flags().DurationVar(&duration, "for", 0, "stop after this time")
	c.Flags().BoolVar(&split, "split", false, "begin as one process, and move its modules to other nodes while it serves")
	return c
}

// runDemo starts the nodes and the load, runs until the user or the duration ends the demo, and prints the result.
func runDemo(c *cobra.Command, e program.CommandEnvironment, requestsPerSecond int, duration time.Duration, split bool) (err error) {
	// The first Ctrl-C cancels loadCtx, which stops new requests. The second cancels demoCtx, which ends everything.
	demoCtx, cancelDemo := context.WithCancelCause(c.Context())
	defer cancelDemo(nil)
	loadCtx, stopLoad := context.WithCancel(demoCtx)
	defer stopLoad()
	abort := func() { cancelDemo(nil) }
	defer cmdutil.OnExitSignal(stopLoad, abort)()

	progress := cmdutil.NewProgressPrinter(e, c.OutOrStdout(), secondsPerStatusLine)
	newFleet, nodes := demo.NewFleet, "three nodes"
	if split {
		newFleet, nodes = demo.NewMonolithFleet, "one node"
	}
	fleet, err := newFleet(e, progress.Println)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, fleet.Close()) }()
	progress.Println("starting " + nodes + " ...")
	endStartPhase := context.AfterFunc(loadCtx, abort) // During the start there is nothing to finish, so the first Ctrl-C ends everything.
	crowd := demo.NewCustomers(fleet.URL)
	if err = fleet.Start(demoCtx); err == nil {
		err = crowd.Register(demoCtx)
	}
	if !endStartPhase() {
		return nil
	}
	if err != nil {
		return err
	}
	d := &demoSession{progress: progress, fleet: fleet, crowd: crowd, command: c, env: e}
	if split {
		d.splitter = demo.NewModuleMover(fleet)
	}
	d.printWelcome(requestsPerSecond)
	crowd.StartBuying(loadCtx, demoCtx, requestsPerSecond)
	if duration > 0 {
		defer time.AfterFunc(duration, stopLoad).Stop()
	}
	d.run(loadCtx, readKeys(e.In))
	defer time.AfterFunc(finishTimeout, func() { cancelDemo(errFinishTimeout) }).Stop()
	return d.finish(demoCtx)
}

var errFinishTimeout = exit.Errorf("", "the simulated customers did not finish their requests within %s", finishTimeout)

// readKeys returns a channel of the keys that the user presses. Its goroutine lasts until the process exits, because a read from a
// terminal cannot be cancelled.
func readKeys(in io.Reader) <-chan byte {
	keys := make(chan byte)
	if in == nil {
		return keys
	}
	go func() {
		for key := make([]byte, 1); ; {
			if _, err := io.ReadFull(in, key); err != nil {
				return
			}
			keys <- key[0]
		}
	}()
	return keys
}

// demoSession is a running demo: its nodes, its simulated customers and its output.
type demoSession struct {
	progress *cmdutil.ProgressPrinter
	fleet    *demo.Fleet
	crowd    *demo.Customers
	command  *cobra.Command
	env      program.CommandEnvironment
	// splitter moves modules between nodes while the demo runs. It is nil without --split.
	splitter *demo.ModuleMover
}

// printWelcome prints the demo's addresses and keyboard commands, and opens the web console.
func (d *demoSession) printWelcome(requestsPerSecond int) {
	t := terminal.NewTable()
	for _, n := range d.fleet.InitialNodes {
		t.Row("  node "+n.Name, strings.Join(n.Modules, ", "))
	}
	t.Row("  API", d.fleet.URL()+"/docs")
	t.Row("  data, logs", d.fleet.Dir)
	nodes, keys := "three nodes run", ""
	if d.splitter != nil {
		nodes = "one node runs all modules"
		keys = fmt.Sprintf("\n  s  split it, or wait %-14s m  move the modules back", demo.AutoSplitDelay)
	}
	d.progress.Println(fmt.Sprintf("\n%s, and customers make %s a second\n", nodes, terminal.Plural(requestsPerSecond, "request", "requests")))
	d.progress.PrintTable(t)
	d.openConsole()
	d.progress.Println(keys + "\n  k  kill a node, as kill -9 does     r  bring it back at once\n  c  open the console                 Ctrl-C  end; nothing is left behind\n")
}

// openConsole opens the web console in a browser, and prints its URL. Each call creates a new URL, because the sign-in code in it
// works only once.
func (d *demoSession) openConsole() {
	address, err := cmdutil.ConsoleURL(d.command, d.fleet.GatewayClient(), false)
	if err != nil {
		d.progress.Println(fmt.Sprintf("cannot open the console: %v", err))
		return
	}
	if cmdutil.OpenBrowser(d.command.Context(), d.env.Env, address) {
		d.progress.Println("  the console opens in the browser; if it does not: " + address)
		return
	}
	d.progress.Println("  console, valid for one browser for one minute: " + address)
}

// run updates the status line every second and handles key presses, until ctx ends.
func (d *demoSession) run(ctx context.Context, keys <-chan byte) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	if d.splitter != nil {
		var moving sync.WaitGroup
		moving.Go(func() { d.splitter.Run(ctx) })
		defer moving.Wait()
	}
	var before demo.RequestStats
	for {
		select {
		case <-ctx.Done():
			return
		case key := <-keys:
			d.handleKey(ctx, key)
		case <-tick.C:
			now := d.crowd.Stats()
			d.progress.SetStatus(fmt.Sprintf("  %3d/s   %d answered   %d retried   %d failed   %d waiting",
				now.Succeeded-before.Succeeded, now.Succeeded, now.Retries, now.Failed, now.Retrying))
			before = now
		}
	}
}

func (d *demoSession) handleKey(ctx context.Context, key byte) {
	switch key {
	case 'k':
		if d.splitter == nil && !d.fleet.KillOrderOrUserNode() {
			d.progress.Println("the nodes order and user are both down; press r to start them")
		}
		if d.splitter != nil && !d.splitter.KillOrderOrUserNode(ctx) {
			d.progress.Println("no node with data is running; press r to start them")
		}
	case 's', 'm':
		if d.splitter != nil {
			d.splitter.RequestSplitOrMerge(key == 's')
		}
	case 'r':
		d.fleet.RestartDownNodes(ctx)
	case 'c':
		d.openConsole()
	}
}

// finish ends the demo. It waits for the last requests, and then checks that no order was lost or counted twice in the customers'
// accounts.
func (d *demoSession) finish(ctx context.Context) error {
	d.progress.Close()
	d.progress.Println("\nwaiting for the last requests; Ctrl-C exits at once")
	defer d.fleet.KeepRestartingDownNodes(ctx)()
	d.crowd.Wait()
	now := d.crowd.Stats()
	counted, err := d.awaitOrderCount(ctx, now.Orders)
	switch {
	case errors.Is(context.Cause(ctx), errFinishTimeout) && err == nil && counted != now.Orders:
		return exit.Errorf("", "%d orders were confirmed to customers, but their accounts count %d after %s", now.Orders, counted, finishTimeout)
	case errors.Is(context.Cause(ctx), errFinishTimeout):
		return errFinishTimeout
	case ctx.Err() != nil:
		return nil // The user pressed Ctrl-C again.
	case err != nil:
		return err
	}
	d.progress.Println(fmt.Sprintf("%s answered, after %s; %d failed",
		terminal.Plural(int(now.Succeeded), "request was", "requests were"), terminal.Plural(int(now.Retries), "retry", "retries"), now.Failed))
	d.progress.Println(fmt.Sprintf("%s confirmed to customers, and %d counted in their accounts: none lost, none doubled",
		terminal.Plural(int(now.Orders), "order was", "orders were"), counted))
	if d.splitter != nil {
		d.progress.Println("the longest wait for an answer was " + cmdutil.FormatShortDuration(now.MaxLatency))
	}
	if now.Failed > 0 {
		return exit.Errorf("", "%s; the last: %s", terminal.Plural(int(now.Failed), "request failed", "requests failed"), now.LastError)
	}
	return nil
}

// awaitOrderCount waits until the customers' accounts show the expected total number of orders, or until ctx ends. It returns the last
// total that it read.
func (d *demoSession) awaitOrderCount(ctx context.Context, wantOrders int64) (int64, error) {
	for {
		counted, err := d.crowd.CountOrders(ctx)
		if err != nil || counted == wantOrders || wake.Sleep(ctx, 100*time.Millisecond) != nil {
			return counted, err
		}
	}
}

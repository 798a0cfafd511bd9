package start

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/develop/demo"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
)

const (
	// maxDemoRate bounds the load, in requests a second: it is to be looked at, not to measure anything.
	maxDemoRate = 200
	// statusEvery is how many seconds lie between two lines of status where each stays.
	statusEvery = 5
	// finishWithin is how long the customers have at the end to finish what they began, and their orders to be counted.
	finishWithin = 30 * time.Second
)

func NewDemo(e program.Environment) *cobra.Command {
	var rate int
	var lasts time.Duration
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
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if rate < 1 || rate > maxDemoRate {
				return exit.UsageError(c, fmt.Sprintf("--rate must be from 1 to %d, not %d", maxDemoRate, rate))
			}
			restore, err := terminal.ReadSingleKeys(e.In)
			if err != nil {
				return fmt.Errorf("read keys from the terminal: %w", err)
			}
			defer restore()
			return runDemo(c, e, rate, lasts, split)
		},
	}
	c.Flags().IntVar(&rate, "rate", 40, fmt.Sprintf("requests per second, up to %d", maxDemoRate))
	c.Flags().DurationVar(&lasts, "for", 0, "stop after this time")
	c.Flags().BoolVar(&split, "split", false, "begin as one process, and move its modules to other nodes while it serves")
	return c
}

// runDemo runs the demo until it is to end, and says what came of it.
func runDemo(c *cobra.Command, e program.Environment, rate int, lasts time.Duration, split bool) (err error) {
	// open is the time in which customers come, all the time that there is at all. Ctrl-C ends the first, and pressed again the second.
	all, end := context.WithCancelCause(c.Context())
	defer end(nil)
	open, shut := context.WithCancel(all)
	defer shut()
	stop := func() { end(nil) }
	defer cmdutil.OnExitSignal(shut, stop)()

	s := cmdutil.NewProgress(e, c.OutOrStdout(), statusEvery)
	newFleet, nodes := demo.NewFleet, "three nodes"
	if split {
		newFleet, nodes = demo.NewMonolith, "one node"
	}
	fleet, err := newFleet(e, s.Say)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, fleet.Close()) }()
	s.Say("starting " + nodes + " ...")
	started := context.AfterFunc(open, stop) // until there is something to finish, the first Ctrl-C ends everything
	crowd := demo.NewCustomers(fleet.URL)
	if err = fleet.Start(all); err == nil {
		err = crowd.Register(all)
	}
	if !started() {
		return nil
	}
	if err != nil {
		return err
	}
	d := &showing{stage: s, fleet: fleet, crowd: crowd, command: c, outside: e}
	if split {
		d.splitter = demo.NewSplitter(fleet)
	}
	d.welcome(rate)
	crowd.StartBuying(open, all, rate)
	if lasts > 0 {
		defer time.AfterFunc(lasts, shut).Stop()
	}
	d.show(open, keysOf(e.In))
	defer time.AfterFunc(finishWithin, func() { end(errUnfinished) }).Stop()
	return d.conclude(all)
}

var errUnfinished = exit.Errorf("", "the customers could not finish what they began within %s", finishWithin)

// keysOf are the keys that are pressed. The goroutine waits for the next one until the process ends: reading a terminal cannot be given up.
func keysOf(in io.Reader) <-chan byte {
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

package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/demo"
	"holon/cmd/internal/exit"
	"holon/cmd/internal/program"
	"holon/cmd/internal/text"
)

const (
	// maxDemoRate bounds the load, in requests a second: it is to be looked at, not to measure anything.
	maxDemoRate = 200
	// finishWithin is how long the customers have at the end to finish what they began, and their orders to be counted.
	finishWithin = 30 * time.Second
)

func newDemo(e program.Environment) *cobra.Command {
	var rate int
	var lasts time.Duration
	c := &cobra.Command{
		Use: "demo", Short: "run three nodes and some customers on this machine, and see what happens when a node dies",
		Long: "demo runs three nodes on free ports, with their data in a temporary folder, has customers place orders, and opens the console. The\n" +
			"key k kills a node, as kill -9 does, and r brings it back. It also comes back by itself after 10 seconds. The demo stops a node that\n" +
			"you drain, and brings it back in the same way. The customers try again what was refused. At the end the demo says whether a request\n" +
			"failed, and whether each order was counted once. It leaves no file and no process behind. Nodes that run already do not notice it.",
		Example: "  holon demo\n  holon demo --for 30s",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if rate < 1 || rate > maxDemoRate {
				return exit.Misuse(c, fmt.Sprintf("--rate must be from 1 to %d, not %d", maxDemoRate, rate))
			}
			restore, err := text.Keys(e.In)
			if err != nil {
				return fmt.Errorf("read keys from the terminal: %w", err)
			}
			defer restore()
			return runDemo(c, e, rate, lasts)
		},
	}
	c.Flags().IntVar(&rate, "rate", 40, fmt.Sprintf("requests a second, up to %d", maxDemoRate))
	c.Flags().DurationVar(&lasts, "for", 0, "end by itself after this time")
	c.AddCommand(newDemoNode(e))
	return c
}

// newDemoNode is what the demo runs its nodes with: holon run, until the standard input ends, which it does with the demo.
func newDemoNode(e program.Environment) *cobra.Command {
	return &cobra.Command{
		Use: "node", Hidden: true,
		RunE: func(c *cobra.Command, args []string) error {
			ctx, stop := context.WithCancel(c.Context())
			defer stop()
			go func() { // it ends with the process
				defer stop()
				_, _ = io.Copy(io.Discard, e.In)
			}()
			return execute(ctx, e, append([]string{"run"}, args...))
		},
	}
}

// runDemo runs the demo until it is to end, and says what came of it.
func runDemo(c *cobra.Command, e program.Environment, rate int, lasts time.Duration) (err error) {
	// open is the time in which customers come, all the time that there is at all. Ctrl-C ends the first, and pressed again the second.
	all, end := context.WithCancelCause(c.Context())
	defer end(nil)
	open, shut := context.WithCancel(all)
	defer shut()
	stop := func() { end(nil) }
	defer heed(shut, stop)()

	s := newStage(e, c.OutOrStdout())
	fleet, err := demo.NewFleet(e.Program, s.say)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, fleet.Close()) }()
	s.say("starting three nodes ...")
	started := context.AfterFunc(open, stop) // until there is something to finish, the first Ctrl-C ends everything
	crowd := demo.NewCrowd(fleet.URL)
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
	d.welcome(rate)
	crowd.Buy(open, all, rate)
	if lasts > 0 {
		defer time.AfterFunc(lasts, shut).Stop()
	}
	d.show(open, keysOf(e.In))
	defer time.AfterFunc(finishWithin, func() { end(errUnfinished) }).Stop()
	return d.conclude(all)
}

var errUnfinished = exit.Errorf("", "the customers could not finish what they began within %s", finishWithin)

// heed has signals end the demo: those of a person or a service manager let it finish, a second one and the end of the terminal do not.
func heed(shut, end func()) (stop func()) {
	signals, done := make(chan os.Signal, 1), make(chan struct{})
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for again := false; ; again = true {
			select {
			case <-done:
				return
			case sig := <-signals:
				if shut(); again || sig == syscall.SIGHUP || sig == syscall.SIGPIPE {
					end()
				}
			}
		}
	}()
	return func() {
		close(done)
		<-ended
	}
}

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

// showing is a demo that runs.
type showing struct {
	stage   *stage
	fleet   *demo.Fleet
	crowd   *demo.Crowd
	command *cobra.Command
	outside program.Environment
}

func (d *showing) welcome(rate int) {
	t := text.NewTable()
	for _, line := range d.fleet.Lines() {
		t.Row("  node "+line[0], line[1])
	}
	t.Row("  API", d.fleet.URL()+"/docs")
	t.Row("  data, logs", d.fleet.Dir)
	d.stage.say(fmt.Sprintf("\nthree nodes run, and customers make %s a second\n", text.Counted(rate, "request", "requests")))
	d.stage.print(t)
	d.openConsole()
	d.stage.say("\n  k  kill a node, as kill -9 does     r  bring it back at once\n  c  open the console                 Ctrl-C  end; nothing is left behind\n")
}

// openConsole opens it in the browser, or says where it is: an address lets in one browser.
func (d *showing) openConsole() {
	address, err := consoleAddress(d.command, d.fleet.Edge(), false)
	if err != nil {
		d.stage.say(fmt.Sprintf("the console does not open: %v", err))
		return
	}
	if b := browserOf(d.outside.Env); b != "" && open(d.command.Context(), b, address) == nil {
		d.stage.say("  the console opens in the browser; if it does not: " + address)
		return
	}
	d.stage.say("  console, good for one browser within a minute: " + address)
}

// show tells how it goes, and does what the keys say, until ctx ends.
func (d *showing) show(ctx context.Context, keys <-chan byte) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	var before demo.Tally
	for {
		select {
		case <-ctx.Done():
			return
		case key := <-keys:
			d.obey(ctx, key)
		case <-tick.C:
			now := d.crowd.Tally()
			d.stage.status(fmt.Sprintf("  %3d/s   %d answered   %d retried   %d failed   %d waiting",
				now.Answered-before.Answered, now.Answered, now.Retried, now.Failed, now.Waiting))
			before = now
		}
	}
}

func (d *showing) obey(ctx context.Context, key byte) {
	switch key {
	case 'k':
		if !d.fleet.Kill() {
			d.stage.say("the nodes order and user are both away; r brings them back")
		}
	case 'r':
		d.fleet.Return(ctx)
	case 'c':
		d.openConsole()
	}
}

// conclude lets the customers finish, and holds their orders against those that were counted.
func (d *showing) conclude(ctx context.Context) error {
	d.stage.close()
	d.stage.say("\nfinishing what was begun; Ctrl-C ends at once")
	defer d.fleet.Mend(ctx)()
	d.crowd.Wait()
	now := d.crowd.Tally()
	counted, err := d.counted(ctx, now.Orders)
	switch {
	case errors.Is(context.Cause(ctx), errUnfinished) && err == nil && counted != now.Orders:
		return exit.Errorf("", "%d orders were confirmed to customers, but their accounts count %d after %s", now.Orders, counted, finishWithin)
	case errors.Is(context.Cause(ctx), errUnfinished):
		return errUnfinished
	case ctx.Err() != nil:
		return nil // the person has seen enough
	case err != nil:
		return err
	}
	d.stage.say(fmt.Sprintf("%s answered, after %s; %d failed",
		text.Counted(int(now.Answered), "request was", "requests were"), text.Counted(int(now.Retried), "retry", "retries"), now.Failed))
	d.stage.say(fmt.Sprintf("%s confirmed to customers, and %d counted in their accounts: none lost, none doubled",
		text.Counted(int(now.Orders), "order was", "orders were"), counted))
	if now.Failed > 0 {
		return exit.Errorf("", "%s; the last: %s", text.Counted(int(now.Failed), "request failed", "requests failed"), now.Fault)
	}
	return nil
}

// counted returns how many orders the accounts have, as soon as it is as many as there are.
func (d *showing) counted(ctx context.Context, orders int64) (int64, error) {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		counted, err := d.crowd.Counted(ctx)
		if err != nil || counted == orders {
			return counted, err
		}
		select {
		case <-ctx.Done():
			return counted, nil
		case <-tick.C:
		}
	}
}

package start

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/develop/demo"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
)

// showing is a demo that runs.
type showing struct {
	stage   *cmdutil.Progress
	fleet   *demo.Fleet
	crowd   *demo.Customers
	command *cobra.Command
	outside program.Environment
	// splitter is nil unless the demo began as one process.
	splitter *demo.Splitter
}

func (d *showing) welcome(rate int) {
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
	d.stage.Say(fmt.Sprintf("\n%s, and customers make %s a second\n", nodes, terminal.Plural(rate, "request", "requests")))
	d.stage.Print(t)
	d.openConsole()
	d.stage.Say(keys + "\n  k  kill a node, as kill -9 does     r  bring it back at once\n  c  open the console                 Ctrl-C  end; nothing is left behind\n")
}

// openConsole opens it in the browser, or says where it is: an address lets in one browser.
func (d *showing) openConsole() {
	address, err := cmdutil.ConsoleURL(d.command, d.fleet.GatewayClient(), false)
	if err != nil {
		d.stage.Say(fmt.Sprintf("the console does not open: %v", err))
		return
	}
	if b := cmdutil.BrowserOpener(d.outside.Env); b != "" && cmdutil.OpenBrowser(d.command.Context(), b, address) == nil {
		d.stage.Say("  the console opens in the browser; if it does not: " + address)
		return
	}
	d.stage.Say("  console, good for one browser within a minute: " + address)
}

// show tells how it goes, and does what the keys say, until ctx ends.
func (d *showing) show(ctx context.Context, keys <-chan byte) {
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
			d.obey(ctx, key)
		case <-tick.C:
			now := d.crowd.Stats()
			d.stage.Status(fmt.Sprintf("  %3d/s   %d answered   %d retried   %d failed   %d waiting",
				now.Succeeded-before.Succeeded, now.Succeeded, now.Retries, now.Failed, now.Retrying))
			before = now
		}
	}
}

func (d *showing) obey(ctx context.Context, key byte) {
	switch key {
	case 'k':
		if d.splitter == nil && !d.fleet.KillDataNode() {
			d.stage.Say("the nodes order and user are both away; r brings them back")
		}
		if d.splitter != nil && !d.splitter.KillDataNode(ctx) {
			d.stage.Say("no node with data runs; r brings them back")
		}
	case 's', 'm':
		if d.splitter != nil {
			d.splitter.Request(key == 's')
		}
	case 'r':
		d.fleet.RestartDownNodes(ctx)
	case 'c':
		d.openConsole()
	}
}

// conclude lets the customers finish, and holds their orders against those that were counted.
func (d *showing) conclude(ctx context.Context) error {
	d.stage.Close()
	d.stage.Say("\nfinishing what was begun; Ctrl-C ends at once")
	defer d.fleet.KeepRestarting(ctx)()
	d.crowd.Wait()
	now := d.crowd.Stats()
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
	d.stage.Say(fmt.Sprintf("%s answered, after %s; %d failed",
		terminal.Plural(int(now.Succeeded), "request was", "requests were"), terminal.Plural(int(now.Retries), "retry", "retries"), now.Failed))
	d.stage.Say(fmt.Sprintf("%s confirmed to customers, and %d counted in their accounts: none lost, none doubled",
		terminal.Plural(int(now.Orders), "order was", "orders were"), counted))
	if d.splitter != nil {
		d.stage.Say("the longest wait for an answer was " + cmdutil.ShortDuration(now.MaxLatency))
	}
	if now.Failed > 0 {
		return exit.Errorf("", "%s; the last: %s", terminal.Plural(int(now.Failed), "request failed", "requests failed"), now.LastError)
	}
	return nil
}

// counted returns how many orders the accounts have, as soon as it is as many as there are.
func (d *showing) counted(ctx context.Context, orders int64) (int64, error) {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		counted, err := d.crowd.CountOrders(ctx)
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

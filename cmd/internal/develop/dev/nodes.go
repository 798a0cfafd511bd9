package dev

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/cmd/internal/process"
	"holon/cmd/internal/settings"
)

// FlagsSetBySplit are the node flags that "holon dev --split" overrides. That mode runs each module on its own node, and these values
// keep the nodes in a private cluster on loopback.
var FlagsSetBySplit = Flags{
	"name": "", "join": "", "listen": "", "advertise": "", "bundle": "", "start-alone": "false",
	"node-addr": anyPort, "gossip-addr": anyPort, "node-advertise-port": "0", "gossip-advertise-port": "0",
}

const anyPort = "127.0.0.1:0"

// stopTimeout is how long a node may finish its requests before it is killed. Without this limit, a streaming response would delay
// each restart for much longer.
const stopTimeout = 5 * time.Second

// nodeSet starts and stops the nodes of one build.
type nodeSet struct {
	Options
	binary string
	output *linePrinter

	// startBatches holds the nodes in batches, which start one after the other and stop in reverse order. The first batch is the node that
	// creates the cluster. The last batch is the node that serves the API, so that no request arrives while a module is missing.
	startBatches [][]*node
	// exits receives each node that has exited.
	exits chan *node
	// banner is used only with --split.
	banner *splitBanner
}

// node is one process of the program.
type node struct {
	*process.Child
	// displayName names the node in messages.
	displayName string
	// servesAPI is true if the node has inherited the listening socket of the public API.
	servesAPI bool
}

// start starts all nodes, and waits until they have started. If it fails, the caller must call stop.
func (ns *nodeSet) start(ctx context.Context, p StartupPlan, dataDir string, s *apiSocket) error {
	ns.exits = make(chan *node, len(p.Modules))
	ns.banner = newSplitBanner(p.Modules, func(text string) { ns.output.printLine(ns.Err, "%s", text) })
	batches, seed := ns.nodeFlagsInStartOrder(p), ""
	for i, batch := range batches {
		ns.startBatches = append(ns.startBatches, nil)
		for _, flags := range batch {
			if ns.Split {
				flags["join"] = seed // empty for the first node, which founds the cluster
			}
			var publicSocket *os.File
			if s.file != nil {
				flags["http-addr"] = s.addr // a node without the gateway needs this address for links in mails
				if i == len(batches)-1 {
					publicSocket = s.file
				}
			}
			n, err := ns.launch(p, flags, publicSocket)
			if err != nil {
				return err
			}
			ns.startBatches[i] = append(ns.startBatches[i], n)
		}
		for _, n := range ns.startBatches[i] {
			status, err := n.AwaitNodeStatus(ctx, dataDir, hasFinishedStartup)
			if err != nil && ctx.Err() == nil {
				return fmt.Errorf("%s did not start (%s)", n.displayName, n.Wait())
			} else if err != nil {
				return ctx.Err()
			}
			seed = cmp.Or(seed, status.Addresses["gossip"])
		}
	}
	return nil
}

// hasFinishedStartup reports whether a node has completed its start-up, even if a module's health check fails. The developer may be working
// on that module, and the other modules should serve meanwhile.
func hasFinishedStartup(s process.NodeStatus) bool { return s.Faults["node"] == "" || s.WaitsFor != "" }

// nodeFlagsInStartOrder returns the command-line flags of each node, grouped into the batches in which the nodes start.
func (ns *nodeSet) nodeFlagsInStartOrder(p StartupPlan) (batches [][]Flags) {
	common := ns.Flags.mergedWith(Flags{"lb-grace": "0s"})        // no load balancer has to notice a stop
	common["accept"] = strings.Trim(common["accept"]+",all", ",") // an edit must not lock its author out
	if p.KeepRequestsUnset {
		common["keep-requests"] = "500"
	}
	if p.StrictUnset {
		common["strict"] = "true"
	}
	if !ns.Split {
		return [][]Flags{{common}}
	}
	last := len(p.Modules) - 1
	for i, module := range p.Modules {
		flags := common.mergedWith(FlagsSetBySplit).mergedWith(Flags{"name": module, "modules": module})
		if i < last { // only the last node has the configured ports
			flags["admin-addr"], flags["health-addr"] = anyPort, ""
		}
		if p.LogFormat == "auto" { // the node writes to a pipe, so it would choose JSON
			flags["log-format"] = "text"
		}
		if delete(flags, "new-store"); slices.Contains(strings.Split(common["new-store"], ","), module) {
			flags["new-store"] = module
		}
		if i <= 1 || i == last {
			batches = append(batches, nil)
		}
		batches[len(batches)-1] = append(batches[len(batches)-1], flags)
	}
	return batches
}

// launch starts a node in a process group of its own, so that the node's children end with it. If publicSocket is not nil, the node
// inherits that socket in the way that systemd passes one (sd_listen_fds).
func (ns *nodeSet) launch(p StartupPlan, flags Flags, publicSocket *os.File) (*node, error) {
	group, err := process.NewGroup("", "holon-dev-")
	if err != nil {
		return nil, err
	}
	c := group.Command(context.Background(), ns.binary, flags.commandArgs("run")...) // nodeSet.stop ends the process
	// Hide NOTIFY_SOCKET from the node. Otherwise the node would report each restart to systemd as if "holon dev" itself were
	// stopping.
	c.Dir, c.Env, c.Stdout, c.Stderr = ns.Dir, process.EnvWithout(ns.Env, "NOTIFY_SOCKET="), ns.Out, ns.Err
	c.Env = append(c.Env, settings.DevelopmentVariable+"=true")
	n, flush := &node{displayName: "the program", servesAPI: publicSocket != nil}, func() {}
	if ns.Split {
		width := len(slices.MaxFunc(p.Modules, func(a, b string) int { return len(a) - len(b) }))
		prefix := fmt.Sprintf("%-*s | ", width, flags["name"])
		out, errs := ns.output.writerWithPrefix(ns.Out, prefix), ns.output.writerWithPrefix(ns.Err, prefix)
		banner, printLine := ns.banner, errs.OnLine
		errs.OnLine = func(line string) {
			if !banner.take(flags["name"], line) {
				printLine(line)
			}
		}
		c.Env = append(c.Env, settings.SplitVariable+"=true")
		n.displayName, c.Stdout, c.Stderr, flush = "node "+flags["name"], out, errs, func() { out.Flush(); errs.Flush() }
	}
	if n.servesAPI {
		c.Env, c.ExtraFiles = append(c.Env, "LISTEN_FDS=1", "LISTEN_FDNAMES=http"), []*os.File{publicSocket}
		// LISTEN_PID must be the ID of the new process, which is unknown before the start. So a shell sets it, and then replaces
		// itself with the node.
		c.Path, c.Args = "/bin/sh", append([]string{"sh", "-c", `LISTEN_PID=$$ exec "$0" "$@"`}, c.Args...)
	}
	n.Child, err = process.Start(c, func(bool) {
		_ = group.Close() // the group's folder is temporary
		flush()
		ns.exits <- n
	})
	if err != nil {
		_ = group.Close() // the group's folder is temporary
		return nil, fmt.Errorf("start %s: %w", n.displayName, err)
	}
	return n, nil
}

// stop stops all nodes, and waits until they have exited.
func (ns *nodeSet) stop() {
	for _, batch := range slices.Backward(ns.startBatches) {
		var stopping sync.WaitGroup
		for _, n := range batch {
			stopping.Go(func() {
				if n.Stop(context.Background(), stopTimeout) != nil {
					ns.output.printStatus("%s was killed, because it did not stop within %s", n.displayName, stopTimeout)
				}
			})
		}
		stopping.Wait()
	}
	ns.startBatches, ns.exits = nil, nil
}

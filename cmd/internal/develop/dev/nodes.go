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
)

// SetBySplit are the flags that --split decides for each node, so that the nodes form a cluster of their own on loopback.
var SetBySplit = Flags{
	"name": "", "join": "", "listen": "", "advertise": "", "bundle": "", "start-alone": "false",
	"node-addr": anyPort, "gossip-addr": anyPort, "node-advertise-port": "0", "gossip-advertise-port": "0",
}

const anyPort = "127.0.0.1:0"

// stopWithin is how long a node has to finish its requests before it is killed. A stream would hold up each restart for much longer.
const stopWithin = 5 * time.Second

// fleet is the processes of one build.
type fleet struct {
	Options
	binary string
	output *output

	// waves start one after the other, and stop in reverse. The node with the socket is alone in the last one, so it gets no request
	// while another module is missing.
	waves [][]*node
	// exits has the nodes that have ended.
	exits chan *node
}

// node is one process of the program.
type node struct {
	*process.Child
	// title names it in messages.
	title string
	// public says that it serves the socket.
	public bool
}

// start returns when all nodes are ready. If it fails, the caller must call stop.
func (f *fleet) start(ctx context.Context, p Plan, dataDir string, s *socket) error {
	f.exits = make(chan *node, len(p.Modules))
	waves, seed := f.layOut(p), ""
	for i, wave := range waves {
		f.waves = append(f.waves, nil)
		for _, flags := range wave {
			if f.Split {
				flags["join"] = seed // empty for the first node, which founds the cluster
			}
			var public *os.File
			if s.file != nil {
				flags["http-addr"] = s.addr // a node without the gateway needs it for links in mails
				if i == len(waves)-1 {
					public = s.file
				}
			}
			n, err := f.launch(p, flags, public)
			if err != nil {
				return err
			}
			f.waves[i] = append(f.waves[i], n)
		}
		for _, n := range f.waves[i] {
			status, err := n.AwaitNode(ctx, dataDir, startFinished)
			if err != nil && ctx.Err() == nil {
				return fmt.Errorf("%s did not start (%s)", n.title, n.Wait())
			} else if err != nil {
				return ctx.Err()
			}
			seed = cmp.Or(seed, status.Addresses["gossip"])
		}
	}
	return nil
}

// startFinished reports whether a node has run all steps of its start. Unlike Started, it ignores a module whose health check fails:
// the developer may be working on that module, and the other modules should serve meanwhile.
func startFinished(s process.NodeStatus) bool { return s.Faults["node"] == "" || s.WaitsFor != "" }

// layOut returns the flags of each node, by wave.
func (f *fleet) layOut(p Plan) (waves [][]Flags) {
	common := f.Flags.with(Flags{"lb-grace": "0s"}) // no load balancer has to notice a stop
	if !f.Split {
		return [][]Flags{{common}}
	}
	last := len(p.Modules) - 1
	for i, module := range p.Modules {
		flags := common.with(SetBySplit).with(Flags{"name": module, "modules": module})
		if i < last { // the last one has the usual ports
			flags["admin-addr"], flags["health-addr"] = anyPort, ""
		}
		if p.LogFormat == "auto" { // it sees a pipe, and would write JSON
			flags["log-format"] = "text"
		}
		if delete(flags, "new-store"); slices.Contains(strings.Split(common["new-store"], ","), module) {
			flags["new-store"] = module
		}
		if i <= 1 || i == last {
			waves = append(waves, nil)
		}
		waves[len(waves)-1] = append(waves[len(waves)-1], flags)
	}
	return waves
}

// launch starts a node in a process group of its own, so that the node's children end with it. If public is not nil, the node
// inherits that socket in the way that systemd passes one (sd_listen_fds).
func (f *fleet) launch(p Plan, flags Flags, public *os.File) (*node, error) {
	group, err := process.New("", "holon-dev-")
	if err != nil {
		return nil, err
	}
	c := group.Command(context.Background(), f.binary, flags.after("run")...) // stop ends it
	c.Dir, c.Env, c.Stdout, c.Stderr = f.Dir, f.Env, f.Out, f.Err
	n, flush := &node{title: "the program", public: public != nil}, func() {}
	if f.Split {
		width := len(slices.MaxFunc(p.Modules, func(a, b string) int { return len(a) - len(b) }))
		prefix := fmt.Sprintf("%-*s | ", width, flags["name"])
		out, errs := f.output.prefixed(f.Out, prefix), f.output.prefixed(f.Err, prefix)
		n.title, c.Stdout, c.Stderr, flush = "node "+flags["name"], out, errs, func() { out.Flush(); errs.Flush() }
	}
	if n.public {
		c.Env, c.ExtraFiles = append(slices.Clip(c.Env), "LISTEN_FDS=1", "LISTEN_FDNAMES=http"), []*os.File{public}
		// LISTEN_PID must be the id of the new process, which only that process knows.
		c.Path, c.Args = "/bin/sh", append([]string{"sh", "-c", `LISTEN_PID=$$ exec "$0" "$@"`}, c.Args...)
	}
	n.Child, err = process.Start(c, func(bool) {
		_ = group.Close() // its folder is temporary
		flush()
		f.exits <- n
	})
	if err != nil {
		_ = group.Close() // its folder is temporary
		return nil, fmt.Errorf("start %s: %w", n.title, err)
	}
	return n, nil
}

// stop returns when all nodes are gone.
func (f *fleet) stop() {
	for _, wave := range slices.Backward(f.waves) {
		var stopping sync.WaitGroup
		for _, n := range wave {
			stopping.Go(func() {
				if n.Stop(context.Background(), stopWithin) != nil {
					f.output.say("%s was killed, because it did not stop within %s", n.title, stopWithin)
				}
			})
		}
		stopping.Wait()
	}
	f.waves, f.exits = nil, nil
}

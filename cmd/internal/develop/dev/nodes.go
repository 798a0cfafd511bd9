package dev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"holon/cmd/internal/process"
)

// SetBySplit are the flags that --split decides for each node, so that the nodes form a cluster of their own on loopback.
var SetBySplit = Flags{
	"name": "", "join": "", "listen": "", "advertise": "", "bundle": "", "start-alone": "false",
	"node-addr": anyPort, "gossip-addr": anyPort, "node-advertise-port": "0", "gossip-advertise-port": "0",
}

const anyPort = "127.0.0.1:0"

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

// start returns when all nodes are ready. If it fails, none is left.
func (f *fleet) start(ctx context.Context, p Plan, s *socket) (err error) {
	defer func() {
		if err != nil {
			f.stop()
		}
	}()
	f.exits = make(chan *node, len(p.Modules))
	waves, err := f.layOut(p)
	if err != nil {
		return err
	}
	for i, wave := range waves {
		f.waves = append(f.waves, nil)
		for _, flags := range wave {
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
			if err := n.await(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// layOut returns the flags of each node, by wave.
func (f *fleet) layOut(p Plan) (waves [][]Flags, err error) {
	common := f.Flags.with(Flags{"lb-grace": "0s"}) // no load balancer has to notice a stop
	if !f.Split {
		return [][]Flags{{common}}, nil
	}
	seed, err := freeGossipPort()
	if err != nil {
		return nil, err
	}
	last := len(p.Modules) - 1
	for i, module := range p.Modules {
		flags := common.with(SetBySplit).with(Flags{"name": module, "modules": module, "join": seed})
		if i == 0 { // it founds the cluster
			flags["gossip-addr"], flags["join"] = seed, ""
		}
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
	return waves, nil
}

// freeGossipPort returns an address on loopback that is free for both TCP and UDP.
func freeGossipPort() (addr string, err error) {
	var config net.ListenConfig
	for range 100 {
		var tcp net.Listener
		if tcp, err = config.Listen(context.Background(), "tcp", anyPort); err != nil {
			break
		}
		var udp net.PacketConn
		if udp, err = config.ListenPacket(context.Background(), "udp", tcp.Addr().String()); err == nil {
			return tcp.Addr().String(), errors.Join(udp.Close(), tcp.Close())
		}
		_ = tcp.Close() // nothing was written
	}
	return "", fmt.Errorf("find a free port for gossip: %w", err)
}

func (f *fleet) launch(p Plan, flags Flags, public *os.File) (*node, error) {
	c := exec.CommandContext(context.Background(), f.binary, flags.after("run")...) // stop ends it
	c.Dir, c.Env, c.Stdout, c.Stderr = f.Dir, f.Env, f.Out, f.Err
	n, flush := &node{title: "the program"}, func() {}
	if f.Split {
		width := len(slices.MaxFunc(p.Modules, func(a, b string) int { return len(a) - len(b) }))
		prefix := fmt.Sprintf("%-*s | ", width, flags["name"])
		out, errs := f.output.prefixed(f.Out, prefix), f.output.prefixed(f.Err, prefix)
		n.title, c.Stdout, c.Stderr, flush = "node "+flags["name"], out, errs, func() { out.flush(); errs.flush() }
	}
	return n, n.launch(c, public, func() {
		flush()
		f.exits <- n
	})
}

// stop returns when all nodes are gone.
func (f *fleet) stop() {
	for _, wave := range slices.Backward(f.waves) {
		var stopping sync.WaitGroup
		for _, n := range wave {
			stopping.Go(func() {
				if n.stop() {
					f.output.say("%s was killed, because it did not stop within %s", n.title, stopWithin)
				}
			})
		}
		stopping.Wait()
	}
	f.waves, f.exits = nil, nil
}

// stopWithin is how long a node has to finish its requests before it is killed. A stream would hold up each restart for much longer.
const stopWithin = 5 * time.Second

// node is one process of the program. Dev is its service manager: it passes the socket (sd_listen_fds) and hears when the node is ready
// (sd_notify).
type node struct {
	// title names it in messages.
	title string
	// public says that it serves the socket.
	public bool

	process      *exec.Cmd
	ready, ended chan struct{}
}

// launch starts a command. The socket may be nil. exited is called when the process and its children are gone.
func (n *node) launch(c *exec.Cmd, socket *os.File, exited func()) error {
	g, err := process.New("", "holon-dev-")
	if err != nil {
		return err
	}
	notices, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(g.Dir, "notify")})
	if err != nil {
		_ = g.Close() // its folder is temporary
		return fmt.Errorf("listen for the start of %s: %w", n.title, err)
	}
	c.Env = append(slices.Clone(c.Env), "NOTIFY_SOCKET="+notices.LocalAddr().String())
	if n.public = socket != nil; n.public {
		c.Env, c.ExtraFiles = append(c.Env, "LISTEN_FDS=1", "LISTEN_FDNAMES=http"), []*os.File{socket}
		// LISTEN_PID must be the id of the new process, which only that process knows.
		c.Path, c.Args = "/bin/sh", append([]string{"sh", "-c", `LISTEN_PID=$$ exec "$0" "$@"`}, c.Args...)
	}
	g.Adopt(c)
	if err := c.Start(); err != nil {
		_ = notices.Close() // nothing was written
		_ = g.Close()       // its folder is temporary
		return fmt.Errorf("start %s: %w", n.title, err)
	}
	n.process, n.ready, n.ended = c, make(chan struct{}), make(chan struct{})
	var listening sync.WaitGroup
	listening.Go(func() { n.listen(notices) })
	go func() {
		defer close(n.ended)
		_ = c.Wait()        // ProcessState has the outcome
		_ = notices.Close() // nothing was written
		listening.Wait()
		_ = g.Close() // its folder is temporary
		exited()
	}()
	return nil
}

// listen reads until the end, because a node blocks when its notices are not read.
func (n *node) listen(notices io.Reader) {
	ready := sync.OnceFunc(func() { close(n.ready) })
	for notice := make([]byte, 4096); ; {
		size, err := notices.Read(notice)
		if err != nil {
			return
		}
		if slices.Contains(strings.Split(string(notice[:size]), "\n"), "READY=1") {
			ready()
		}
	}
}

// await returns when the node is ready.
func (n *node) await(ctx context.Context) error {
	select {
	case <-n.ready:
		return nil
	case <-n.ended:
		return fmt.Errorf("%s did not start (%s)", n.title, n.process.ProcessState)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// stop returns when the process is gone, and reports whether it had to be killed.
func (n *node) stop() (killed bool) {
	_ = n.process.Process.Signal(syscall.SIGTERM) // it may have ended already
	select {
	case <-n.ended:
		return false
	case <-time.After(stopWithin):
		_ = n.process.Process.Kill() // likewise
		<-n.ended
		return true
	}
}

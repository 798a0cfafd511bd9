package demo

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/exit"
	"holon/cmd/internal/program"
	"holon/transport/wake"
)

const (
	// Away is how long a node that has ended stays away: time enough to see what goes on without it.
	Away = 10 * time.Second
	// readyWithin is how long a node has to start on a busy machine, and glance how often it is asked.
	readyWithin = time.Minute
	glance      = 50 * time.Millisecond
	// logTail is how much of a log is shown of a node that does not start, in bytes.
	logTail = 2 << 10
)

// Fleet is the nodes of the demo: processes of this binary on free ports, with their data in one folder.
type Fleet struct {
	program program.Program
	binary  string
	// Dir has the data and the logs.
	Dir  string
	tell func(string)

	// env are the settings that every process gets.
	env []string

	// nodes begin with that of the gateway. Start starts the first so many, and start starts one more, until Close.
	nodes []*member
	first int
	start func(*member) error
	// running are the goroutines that keep the nodes running, and those that wait for their processes.
	running sync.WaitGroup
	stop    context.CancelFunc
}

// Start returns when the first nodes are ready. The first one founds the cluster that the others join.
func (f *Fleet) Start(ctx context.Context) error {
	ctx, f.stop = context.WithCancel(ctx)
	f.start = func(m *member) error {
		started := make(chan error, 1)
		f.running.Go(func() { f.keep(ctx, m, started) })
		return <-started
	}
	for _, m := range f.nodes[:f.first] {
		if err := f.start(m); err != nil {
			return err
		}
	}
	return nil
}

// Close ends every process, whatever it is at, and removes the folder. There is nothing in it to stop for with care.
func (f *Fleet) Close() error {
	f.stop()
	f.running.Wait()
	if err := os.RemoveAll(f.Dir); err != nil {
		return fmt.Errorf("remove the folder of the demo: %w", err)
	}
	return nil
}

// keep runs a node, and runs it again whenever it has ended. started gets the outcome of the first start.
func (f *Fleet) keep(ctx context.Context, m *member, started chan<- error) {
	for first := true; ; first = false {
		ended, err := f.launch(ctx, m)
		if err == nil {
			err = f.await(ctx, m, ended)
		}
		if first {
			started <- err
		}
		switch {
		case ctx.Err() != nil:
		case err != nil:
			f.tell(fmt.Sprintf("node %s did not start: %v", m.name, err))
		case !first:
			f.tell(fmt.Sprintf("node %s is back", m.name))
		}
		how := "it did not start"
		if ended != nil {
			if err != nil {
				m.kill() // it may hang
			}
			f.watch(ctx, m, ended)
			how = m.end()
		}
		if ctx.Err() != nil || first && err != nil {
			return
		}
		f.tell(fmt.Sprintf("node %s has ended (%s); it comes back in %s, or at once with r", m.name, how, Away))
		select {
		case <-ctx.Done():
			return
		case <-m.back:
		case <-time.After(Away):
		}
	}
}

// watch returns when the process has ended. A node that somebody drains, as the console can, is stopped then: a drain is for that.
func (f *Fleet) watch(ctx context.Context, m *member, ended <-chan struct{}) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ended:
			return
		case <-tick.C:
		}
		n, ready := m.ready()
		var s admin.NodeStatus
		if !ready || n.Look(ctx, "/status", &s) != nil || s.Draining.IsZero() {
			continue
		}
		if n.Change(ctx, "/drain", admin.DrainOrder{DrainRequest: admin.DrainRequest{Exit: true}}, &admin.DrainReply{}) == nil {
			f.tell(fmt.Sprintf("node %s drains, as somebody has asked, and stops", m.name))
			<-ended
			return
		}
	}
}

// launch starts the process. It ends by itself when its standard input does, so that it does not outlive a demo that was killed.
func (f *Fleet) launch(ctx context.Context, m *member) (ended chan struct{}, err error) {
	log, err := os.OpenFile(f.logOf(m), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }() // the process has its own
	c := f.command(ctx, append([]string{"demo", "node", "--"}, m.flags(f.nodes)...)...)
	c.Stdout, c.Stderr = log, log
	if _, err := c.StdinPipe(); err != nil { // it is open for as long as this process lives
		return nil, err
	}
	if err := c.Start(); err != nil {
		return nil, err
	}
	m.began(c.Process)
	ended = make(chan struct{})
	f.running.Go(func() {
		defer close(ended)
		_ = c.Wait() // however it ended, it starts again
		m.mu.Lock()
		defer m.mu.Unlock()
		m.process, m.exited = nil, c.ProcessState.String()
	})
	return ended, nil
}

func (f *Fleet) logOf(m *member) string { return filepath.Join(f.Dir, m.name+".log") }

// command runs this binary with none of the person's settings. The process is in a group of its own, so that Ctrl-C reaches only the demo.
func (f *Fleet) command(ctx context.Context, args ...string) *exec.Cmd {
	c := exec.CommandContext(ctx, f.binary, args...)
	c.Dir, c.SysProcAttr = f.Dir, &syscall.SysProcAttr{Setpgid: true}
	c.Env = append(slices.DeleteFunc(os.Environ(), func(e string) bool { return strings.HasPrefix(e, "HOLON_") }), f.env...)
	return c
}

// await returns when the node is ready.
func (f *Fleet) await(ctx context.Context, m *member, ended <-chan struct{}) error {
	ctx, cancel := context.WithTimeout(ctx, readyWithin)
	defer cancel()
	tick := time.NewTicker(glance)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ended:
			return f.failed(m, "ended")
		case <-ctx.Done():
			return f.failed(m, "is not ready after "+readyWithin.String())
		}
		if f.found(ctx, m) {
			return nil
		}
	}
}

// found looks for the node's record, and reports whether the process that wrote it has started.
func (f *Fleet) found(ctx context.Context, m *member) bool {
	recorded, err := admin.RecordedNodes(f.program, m.dir)
	if err != nil {
		return false
	}
	for _, n := range recorded {
		var s admin.NodeStatus
		if n.Name != m.name || !m.is(n.Pid) || n.Look(ctx, "/status", &s) != nil || !s.Started() {
			continue
		}
		m.mu.Lock()
		m.target, m.at = n, s.Addresses
		m.mu.Unlock()
		return true
	}
	return false
}

// failed says why a node did not start, in the words of its log. Its ports may be taken now: the next start takes others.
func (f *Fleet) failed(m *member, how string) error {
	m.mu.Lock()
	m.at = nil
	m.mu.Unlock()
	raw, err := os.ReadFile(f.logOf(m))
	if err != nil {
		return err
	}
	return exit.Errorf("", "node %s %s; its log ends with:\n%s", m.name, how, raw[max(0, len(raw)-logTail):])
}

// Kill ends the next node that has data, as kill -9 does: order first, then user. It reports whether one was there.
func (f *Fleet) Kill() bool {
	for _, m := range f.nodes[1:] {
		if m.kill() {
			return true
		}
	}
	return false
}

// Return has all nodes that are away start at once, and those that hang start again.
func (f *Fleet) Return(ctx context.Context) {
	for _, m := range f.nodes {
		if n, ready := m.ready(); ready && len(admin.Alive(ctx, []admin.Target{n})) == 0 && ctx.Err() == nil && m.is(n.Pid) {
			m.kill()
		}
		m.comeBack()
	}
}

// Mend calls Return again and again until stop: a node may hang or end just after it has answered.
func (f *Fleet) Mend(ctx context.Context) (stop func()) {
	ctx, stop = context.WithCancel(ctx)
	f.running.Go(func() {
		f.Return(ctx)
		wake.Every(ctx, time.Second, f.Return)
	})
	return stop
}

// URL is where the gateway's API is now.
func (f *Fleet) URL() string { return "http://" + f.nodes[0].addresses()["http"] }

// Edge is the node with the gateway, as a command finds it.
func (f *Fleet) Edge() admin.Target {
	n, _ := f.nodes[0].ready()
	return n
}

// Lines describe the nodes.
func (f *Fleet) Lines() (lines [][2]string) {
	for _, m := range f.nodes[:f.first] {
		lines = append(lines, [2]string{m.name, strings.Join(m.modules, ", ")})
	}
	return lines
}

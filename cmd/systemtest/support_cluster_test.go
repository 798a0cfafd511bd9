//go:build linux

package systemtest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"holon/modules/modulestest/testenv"
)

// split is a cluster of three processes in one data dir: gateway and registry, user, order.
type split struct {
	t                    *testing.T
	dir                  string
	gateway, user, order *process
}

func startSplit(t *testing.T, dir string) *split {
	t.Helper()
	s := &split{t: t, dir: dir}
	s.gateway = start(t, dir, "--name", "g", "-m", "gateway,registry")
	s.user, s.order = s.launch("user"), s.launch("order")
	s.user.AwaitStarted()
	s.order.AwaitStarted()
	s.order.URL, s.user.URL = s.gateway.URL, s.gateway.URL
	return s
}

// launch starts the node of a module, on ports that nobody knows before.
func (s *split) launch(module string) *process {
	s.t.Helper()
	return launch(s.t, s.dir, "--name", module, "-m", module, "--join", s.gossip())
}

func (s *split) stop() {
	for _, p := range []*process{s.gateway, s.user, s.order} {
		p.Stop()
	}
}

func (s *split) gossip() string { return s.gateway.GossipAddr() }

// five are nodes of a cluster, each on a machine of its own.
type five struct {
	*machine
	// folders are where each is started, args what with.
	folders map[string]string
	args    map[string][]string
	// id and token are those of the account that orders.
	id, token string
	// stopped is how often each was.
	stopped map[string]int
}

// theFive are their names, and theyRun their modules.
var (
	theFive = []string{"a", "b", "c", "d", "e"}
	theyRun = map[string]string{"a": "gateway,user", "b": "order", "c": "gateway", "d": "registry", "e": "gateway,registry"}
)

func newFive(m *machine) *five {
	f := &five{machine: m, folders: make(map[string]string), args: make(map[string][]string), stopped: make(map[string]int)}
	for i, name := range theFive {
		ip := [4]byte{10, 9, 0, byte(i + 1)}
		if err := loopbackAddress(byte(i+1), ip, true); err != nil {
			m.fail("address: %v", err)
		}
		f.folders[name] = m.t.TempDir()
		f.args[name] = []string{"-m", theyRun[name], "--listen", fmt.Sprintf("10.9.0.%d", i+1), "--http-addr", f.web(name)}
		if i > 0 {
			f.args[name] = append(f.args[name], "--join", "10.9.0.1")
		}
	}
	return f
}

// web is where a gateway listens.
func (f *five) web(name string) string { return "127.0.0.1:800" + string(name[0]-'a'+'0') }

func (f *five) start(name string, more ...string) {
	f.run(name, f.folders[name], append(more, f.args[name]...)...)
}

// see waits until each has all in view.
func (f *five) see() {
	for _, name := range theFive {
		f.sees(f.folders[name], name, theFive...)
	}
}

// ready waits without starting a process each time that it looks.
func (f *five) ready(names ...string) {
	for _, name := range names {
		f.running[name].AwaitOutput("node ready")
	}
}

// under sends steady requests to a gateway while do runs. None may be refused.
func (f *five) under(gateway string, do func()) {
	f.t.Helper()
	load := volley{Address: f.web(gateway), Token: f.token, User: f.id, Orders: 3, Clients: 100, Rate: 200, Node: os.Getpid()}
	if testenv.Race { // the full rate would starve the nodes, and gossip would declare them dead
		load.Clients, load.Rate = 10, 20
	}
	v, err := json.Marshal(load)
	if err != nil {
		f.fail("%v", err)
	}
	clients := exec.Command(os.Args[0])
	clients.Env = append(os.Environ(), volleyVariable+"=1")
	var out bytes.Buffer
	clients.Stdout, clients.Stderr = &out, &out
	in, err := clients.StdinPipe()
	if err == nil {
		err = clients.Start()
	}
	if err == nil {
		_, err = in.Write(v)
	}
	if err != nil {
		f.fail("clients: %v", err)
	}
	defer func() { _ = clients.Process.Kill() }() // it has ended, but where the test fails
	do()
	_ = in.Close() // which ends the volley
	var sum toll
	if err := clients.Wait(); err != nil || json.Unmarshal(out.Bytes(), &sum) != nil {
		f.fail("clients: %v: %s", err, &out)
	}
	if sum.Answered == 0 || sum.Refused+sum.Failed > 0 {
		f.fail("of the requests to %s: %+v", gateway, sum)
	}
	f.t.Logf("%d requests to %s, median %s", sum.Answered, gateway, sum.Median)
}

// keptSight fails when a node has seen another go more often than that was stopped. It is asked once for each run of a node.
func (f *five) keptSight(p *process) {
	for _, name := range theFive {
		if p.CountSoFar("node is gone node="+name) > f.stopped[name] {
			f.fail("%s has lost %s", p.Name, name)
		}
	}
}

// apart is the time between two nodes that get a new file. It is longer than a dropped gossip key lasts.
func apart() {
	if testenv.Proving() {
		<-time.After(11 * time.Second)
	}
}

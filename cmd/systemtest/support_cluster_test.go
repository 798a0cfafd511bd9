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

// splitCluster is a cluster of three processes in one data dir: gateway and registry, user, order.
type splitCluster struct {
	t                    *testing.T
	dir                  string
	gateway, user, order *process
}

func startSplit(t *testing.T, dir string) *splitCluster {
	t.Helper()
	s := &splitCluster{t: t, dir: dir}
	s.gateway = start(t, dir, "--name", "g", "-m", "gateway,registry")
	s.user, s.order = s.launch("user"), s.launch("order")
	s.user.AwaitStarted()
	s.order.AwaitStarted()
	s.order.URL, s.user.URL = s.gateway.URL, s.gateway.URL
	return s
}

// launch starts the node of a module, on ports that nobody knows before.
func (s *splitCluster) launch(module string) *process {
	s.t.Helper()
	return launch(s.t, s.dir, "--name", module, "-m", module, "--join", s.gossipAddr())
}

func (s *splitCluster) stop() {
	for _, p := range []*process{s.gateway, s.user, s.order} {
		p.Stop()
	}
}

func (s *splitCluster) gossipAddr() string { return s.gateway.GossipAddr() }

// fiveNodeCluster are nodes of a cluster, each on a machine of its own.
type fiveNodeCluster struct {
	*machine
	// folders are where each is started, args what with.
	folders map[string]string
	args    map[string][]string
	// id and token are those of the account that orders.
	id, token string
	// stopCounts is how often each was.
	stopCounts map[string]int
}

// fiveNodeNames are their names, and fiveNodeModules their modules.
var (
	fiveNodeNames   = []string{"a", "b", "c", "d", "e"}
	fiveNodeModules = map[string]string{"a": "gateway,user", "b": "order", "c": "gateway", "d": "registry", "e": "gateway,registry"}
)

func newFiveNodeCluster(m *machine) *fiveNodeCluster {
	f := &fiveNodeCluster{machine: m, folders: make(map[string]string), args: make(map[string][]string), stopCounts: make(map[string]int)}
	for i, name := range fiveNodeNames {
		ip := [4]byte{10, 9, 0, byte(i + 1)}
		if err := setLoopbackAddress(byte(i+1), ip, true); err != nil {
			m.fail("address: %v", err)
		}
		f.folders[name] = m.t.TempDir()
		f.args[name] = []string{"-m", fiveNodeModules[name], "--listen", fmt.Sprintf("10.9.0.%d", i+1), "--http-addr", f.httpAddr(name)}
		if i > 0 {
			f.args[name] = append(f.args[name], "--join", "10.9.0.1")
		}
	}
	return f
}

// httpAddr is where a gateway listens.
func (f *fiveNodeCluster) httpAddr(name string) string {
	return "127.0.0.1:800" + string(name[0]-'a'+'0')
}

func (f *fiveNodeCluster) start(name string, more ...string) {
	f.run(name, f.folders[name], append(more, f.args[name]...)...)
}

// awaitFullMembership waits until each has all in view.
func (f *fiveNodeCluster) awaitFullMembership() {
	for _, name := range fiveNodeNames {
		f.awaitMembers(f.folders[name], name, fiveNodeNames...)
	}
}

// awaitReady waits without starting a process each time that it looks.
func (f *fiveNodeCluster) awaitReady(names ...string) {
	for _, name := range names {
		f.running[name].AwaitOutput("node ready")
	}
}

// underLoad sends steady requests to a gateway while do runs. None may be refused.
func (f *fiveNodeCluster) underLoad(gateway string, do func()) {
	f.t.Helper()
	load := loadSpec{Address: f.httpAddr(gateway), Token: f.token, User: f.id, Orders: 3, Clients: 100, Rate: 200, NodePID: os.Getpid()}
	if testenv.Race { // the full rate would starve the nodes, and gossip would declare them dead
		load.Clients, load.Rate = 10, 20
	}
	v, err := json.Marshal(load)
	if err != nil {
		f.fail("%v", err)
	}
	clients := exec.Command(os.Args[0])
	clients.Env = append(os.Environ(), loadProcessVariable+"=1")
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
	var sum loadResult
	if err := clients.Wait(); err != nil || json.Unmarshal(out.Bytes(), &sum) != nil {
		f.fail("clients: %v: %s", err, &out)
	}
	if sum.Succeeded == 0 || sum.Refused+sum.Failed > 0 {
		f.fail("of the requests to %s: %+v", gateway, sum)
	}
	f.t.Logf("%d requests to %s, median %s", sum.Succeeded, gateway, sum.Median)
}

// requireNoUnexpectedLoss fails when a node has seen another go more often than that was stopped. It is asked once for each run of a node.
func (f *fiveNodeCluster) requireNoUnexpectedLoss(p *process) {
	for _, name := range fiveNodeNames {
		if p.CountInOutput("node is gone node="+name) > f.stopCounts[name] {
			f.fail("%s has lost %s", p.Name, name)
		}
	}
}

// pauseBetweenNodes is the time between two nodes that get a new file. It is longer than a dropped gossip key lasts.
func pauseBetweenNodes() {
	if testenv.Proving() {
		<-time.After(11 * time.Second)
	}
}

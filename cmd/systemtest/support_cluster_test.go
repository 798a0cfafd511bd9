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

	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

// splitCluster is three nodes in one data dir: gateway with registry, user, and order.
type splitCluster struct {
	t                    *testing.T
	dir                  string
	gateway, user, order *process
}

// startSplit returns when all three nodes are ready, and gossip has told each of them so.
func startSplit(t *testing.T, dir string) *splitCluster {
	t.Helper()
	s := &splitCluster{t: t, dir: dir}
	s.gateway = start(t, dir, "--name", "g", "-m", "gateway,registry")
	s.user, s.order = s.launch("user"), s.launch("order")
	nodetest.AwaitCluster(s.gateway.Node, s.user.Node, s.order.Node)
	s.order.URL, s.user.URL = s.gateway.URL, s.gateway.URL
	return s
}

// launch starts the node of a module on free ports, and does not wait for it.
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

// fiveNodeCluster is up to five nodes in a network namespace, each with its own address and folder.
type fiveNodeCluster struct {
	*machine
	// folders has the working directory of each node, and args its flags.
	folders map[string]string
	args    map[string][]string
	// id and token are those of the account that orders.
	id, token string
	// stopCounts is how often the test has stopped each node.
	stopCounts map[string]int
}

// The names of the five nodes, and their modules.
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

// httpAddr returns the public address of a node.
func (f *fiveNodeCluster) httpAddr(name string) string {
	return "127.0.0.1:800" + string(name[0]-'a'+'0')
}

func (f *fiveNodeCluster) start(name string, more ...string) {
	f.run(name, f.folders[name], append(more, f.args[name]...)...)
}

// awaitFullMembership waits until each node sees all five as ready.
func (f *fiveNodeCluster) awaitFullMembership() {
	for _, name := range fiveNodeNames {
		f.awaitMembers(f.folders[name], name, fiveNodeNames...)
	}
}

// awaitReady waits until these nodes have logged that they are ready. Unlike awaitMembers it starts no process.
func (f *fiveNodeCluster) awaitReady(names ...string) {
	for _, name := range names {
		f.running[name].AwaitOutput("node ready")
	}
}

// underLoad sends requests to a gateway at a steady rate while do runs. None may fail or be refused.
func (f *fiveNodeCluster) underLoad(gateway string, do func()) {
	f.t.Helper()
	load := loadSpec{Address: f.httpAddr(gateway), Token: f.token, User: f.id, Orders: 3, Clients: 100, Rate: 200, NodePID: os.Getpid()}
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
	defer func() { _ = clients.Process.Kill() }() // needed only if the test fails
	do()
	_ = in.Close() // ends the load
	var sum loadResult
	if err := clients.Wait(); err != nil || json.Unmarshal(out.Bytes(), &sum) != nil {
		f.fail("clients: %v: %s", err, &out)
	}
	if sum.Succeeded == 0 || sum.Refused+sum.Failed > 0 {
		f.fail("of the requests to %s: %+v", gateway, sum)
	}
	f.t.Logf("%d requests to %s, median %s", sum.Succeeded, gateway, sum.Median)
}

// requireNoUnexpectedLoss fails the test if p has lost another node more often than that node was stopped. Call it once for each run
// of a node.
func (f *fiveNodeCluster) requireNoUnexpectedLoss(p *process) {
	for _, name := range fiveNodeNames {
		if p.CountInOutput("node is gone node="+name) > f.stopCounts[name] {
			f.fail("%s has lost %s", p.Name, name)
		}
	}
}

// pauseBetweenNodes waits between the updates of two nodes' files, under make prove only. The pause is longer than a dropped gossip
// key stays valid.
func pauseBetweenNodes() {
	if testenv.Proving() {
		<-time.After(11 * time.Second)
	}
}

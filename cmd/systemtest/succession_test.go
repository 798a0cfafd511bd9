//go:build linux

package systemtest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/credentials"
	"holon/modules/modulestest/testenv"
)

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

// TestNewKeysUnderLoad: certificates end, all keys of a cluster are replaced, and a node is removed, while clients ask. None of them notices,
// and the others lose no node of sight.
func TestNewKeysUnderLoad(t *testing.T) {
	testenv.Proof(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	const shortest = 40 * time.Second
	onMachine(t, func(m *machine) {
		f := newFive(m)
		f.start("a")
		f.sees(f.folders["a"], "a", "a")
		lasts := "2160h"
		if testenv.Proving() {
			lasts = shortest.String()
		}
		for _, name := range theFive[1:] {
			dir := filepath.Join(f.folders[name], "holon-data", admin.NodesDir, name)
			out, code := f.verb(f.folders["a"], "cluster", "bundle", name+"="+theyRun[name], "--ttl", lasts, "--to", dir)
			if err := os.Rename(filepath.Join(dir, name+".pem"), filepath.Join(dir, credentials.BundleFile)); err != nil || code != 0 {
				f.fail("%s: %s %v", name, out, err)
			}
			f.start(name)
		}
		f.see()
		f.id, f.token = f.signUp(f.web("c"))
		renewals := 0
		renewed := func(names ...string) {
			renewals++
			for _, name := range names {
				f.running[name].AwaitCount("certificate renewed", renewals)
			}
			if testenv.Proving() { // until nobody believes the former ones, and connections that rest on them have ended
				<-time.After(shortest + 15*time.Second)
			}
		}
		f.under("c", func() {
			if testenv.Proving() {
				renewed("b", "c", "d", "e")
				f.verb(f.folders["a"], "cluster", "rotate", "--ttl", shortest.String())
				renewed("b", "c", "d", "e")
			}
			f.stopped["e"]++
			f.verb(f.folders["a"], "cluster", "remove", "e", "--ttl", shortest.String())
			f.running["e"].AwaitOutput("node e was removed at")
			renewed("b", "c", "d")
		})
		if testenv.Proving() {
			f.sees(f.folders["a"], "a", "a", "b", "c", "d")
		}
		for _, name := range []string{"a", "b", "c", "d"} {
			f.keptSight(f.running[name])
		}
	})
}

// keptSight fails when a node has seen another go more often than that was stopped. It is asked once for each run of a node.
func (f *five) keptSight(p *process) {
	for _, name := range theFive {
		if p.CountSoFar("node is gone node="+name) > f.stopped[name] {
			f.fail("%s has lost %s", p.Name, name)
		}
	}
}

// TestFromPlainToSealed gives certificates to nodes that had believed everybody, as the manual says, and then has them believe nobody
// without, while clients ask. It begins with the last release that had no certificates.
func TestFromPlainToSealed(t *testing.T) {
	testenv.LongProof(t)
	release := buildRelease(t, "0.1")
	t.Parallel()
	onMachine(t, func(m *machine) {
		f := newFive(m)
		now := maps.Clone(f.args)
		if m.release = release; release != "" {
			for name, args := range now { // there was no --listen
				ip := args[slices.Index(args, "--listen")+1]
				f.args[name] = append([]string{"--gossip-addr", ip + ":7946", "--node-addr", ip + ":7947"}, slices.Concat(args[:2], args[4:])...)
			}
		}
		for _, name := range theFive {
			f.start(name, "--insecure-network")
		}
		f.see()
		f.id, f.token = f.signUp(f.web("c"))
		m.release, f.args = "", now
		restart := func(name string, more ...string) {
			f.keptSight(f.running[name])
			f.stop(name, syscall.SIGTERM)
			f.stopped[name]++
			f.start(name, more...)
			f.sees(f.folders[name], name, theFive...)
		}
		if release != "" { // tokens are made where a node of this one runs
			f.under("c", func() { restart("a", "--insecure-network") })
		}
		admit := func(name string) {
			restart(name, "--token", f.invite(f.folders["a"], theyRun[name]).Token, "--insecure-network")
		}
		f.under("c", func() {
			for _, name := range []string{"b", "d", "e"} {
				admit(name)
			}
		})
		f.under("a", func() { admit("c") })
		f.under("c", func() {
			for _, name := range []string{"a", "b", "d", "e"} {
				restart(name)
			}
		})
		f.under("a", func() { restart("c") })
		f.see()
		for _, p := range f.running {
			f.keptSight(p)
		}
	})
}

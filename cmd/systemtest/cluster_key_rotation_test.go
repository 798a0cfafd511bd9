//go:build linux

package systemtest

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/credentials"
	"holon/modules/modulestest/testenv"
)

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

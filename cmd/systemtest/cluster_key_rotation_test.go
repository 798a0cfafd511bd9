//go:build linux

package systemtest

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/credentials"
	"holon/transport/runtime/testkit/testenv"
)

// TestKeyRotationUnderLoad checks that certificate renewal, key rotation and the removal of a node fail no request and disconnect no
// other node.
func TestKeyRotationUnderLoad(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	takeCore(t)
	const shortest = 40 * time.Second
	onMachine(t, func(m *machine) {
		f := newFiveNodeCluster(m)
		f.start("a")
		f.awaitMembers(f.folders["a"], "a", "a")
		lasts := "2160h"
		if testenv.Proving() {
			lasts = shortest.String()
		}
		for _, name := range fiveNodeNames[1:] {
			dir := filepath.Join(f.folders[name], "holon-data", admin.NodesDir, name)
			out, code := f.runCommand(f.folders["a"], "cluster", "bundle", name+"="+fiveNodeModules[name], "--ttl", lasts, "--to", dir)
			if err := os.Rename(filepath.Join(dir, name+".pem"), filepath.Join(dir, credentials.BundleFile)); err != nil || code != 0 {
				f.fail("%s: %s %v", name, out, err)
			}
			f.start(name)
		}
		f.awaitFullMembership()
		f.id, f.token = f.signUp(f.httpAddr("c"))
		renewals := 0
		renewed := func(names ...string) {
			renewals++
			for _, name := range names {
				f.running[name].AwaitOutputCount("certificate renewed", renewals)
			}
			if testenv.Proving() { // wait until the previous certificates have expired and their connections are closed
				<-time.After(shortest + 15*time.Second)
			}
		}
		f.underLoad("c", func() {
			if testenv.Proving() {
				renewed("b", "c", "d", "e")
				f.runCommand(f.folders["a"], "cluster", "rotate", "--ttl", shortest.String())
				renewed("b", "c", "d", "e")
			}
			f.stopCounts["e"]++
			f.runCommand(f.folders["a"], "cluster", "remove", "e", "--ttl", shortest.String())
			f.running["e"].AwaitOutput("node e was removed at")
			renewed("b", "c", "d")
		})
		if testenv.Proving() {
			f.awaitMembers(f.folders["a"], "a", "a", "b", "c", "d")
		}
		for _, name := range []string{"a", "b", "c", "d"} {
			f.requireNoUnexpectedLoss(f.running[name])
		}
	})
}

// TestEnableCertificatesUnderLoad checks that a cluster moves from --insecure-network to certificates by rolling restarts, without a
// failed request.
func TestEnableCertificatesUnderLoad(t *testing.T) {
	testenv.LongProof(t)
	t.Parallel()
	takeCore(t)
	onMachine(t, func(m *machine) {
		f := newFiveNodeCluster(m)
		for _, name := range fiveNodeNames {
			f.start(name, "--insecure-network")
		}
		f.awaitFullMembership()
		f.id, f.token = f.signUp(f.httpAddr("c"))
		restart := func(name string, more ...string) {
			f.requireNoUnexpectedLoss(f.running[name])
			f.stop(name, syscall.SIGTERM)
			f.stopCounts[name]++
			f.start(name, more...)
			f.awaitMembers(f.folders[name], name, fiveNodeNames...)
		}
		admit := func(name string) {
			restart(name, "--token", f.createToken(f.folders["a"], fiveNodeModules[name]).Token, "--insecure-network")
		}
		f.underLoad("c", func() {
			for _, name := range []string{"b", "d", "e"} {
				admit(name)
			}
		})
		f.underLoad("a", func() { admit("c") })
		f.underLoad("c", func() {
			for _, name := range []string{"a", "b", "d", "e"} {
				restart(name)
			}
		})
		f.underLoad("a", func() { restart("c") })
		f.awaitFullMembership()
		for _, p := range f.running {
			f.requireNoUnexpectedLoss(p)
		}
	})
}

//go:build linux

package systemtest

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/testkit/testenv"
)

// writeSecrets replaces a node's file of cluster secrets, whether the node runs or not.
func (f *fiveNodeCluster) writeSecrets(name string, list ...string) {
	f.mount(filepath.Join(f.folders[name], "secret"), map[string]string{"value": strings.Join(list, "\n") + "\n"})
}

// TestSecretRotationUnderLoad checks that running nodes change to a new cluster secret without a failed request. A node that keeps the
// old secret is locked out. A node with only the new secret joins, and learns where the data is.
func TestSecretRotationUnderLoad(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	takeCore(t)
	old, next := trust.NewSecret(), trust.NewSecret()
	onMachine(t, func(m *machine) {
		f := newFiveNodeCluster(m)
		m.env = []string{"HOLON_CLUSTER_SECRET_FILE=secret/value"}
		for _, name := range []string{"e", "d", "c", "b", "a"} { // the seed starts last
			f.writeSecrets(name, old)
			f.start(name)
		}
		f.awaitReady(fiveNodeNames...)
		f.awaitFullMembership()
		f.id, f.token = f.signUp(f.httpAddr("c"))
		f.expect(f.httpAddr("e"), 201, "POST", "/orders", f.token, oneBookOrder) // so that e has open connections
		f.stopCounts["e"]++
		f.underLoad("c", func() {
			f.writeSecrets("b", "hunter2")
			f.running["b"].AwaitOutput("cannot use the new secrets")
			for step, lists := range [][][]string{{{old, next}, {next, old}}, {{next}}} {
				for i, name := range fiveNodeNames[:4] {
					f.writeSecrets(name, lists[i%len(lists)]...)
					f.running[name].AwaitOutputCount("using the new secrets", step+1)
					pauseBetweenNodes()
				}
			}
			for _, name := range fiveNodeNames[:4] {
				f.running[name].AwaitOutput("node is gone node=e")
			}
		})
		for over := time.Now().Add(time.Minute); ; <-time.After(100 * time.Millisecond) {
			code, raw, err := requestOnThisThread(f.httpAddr("e"), "POST", "/orders", f.token, oneBookOrder)
			if code == 503 {
				break
			}
			if time.Now().After(over) {
				f.fail("the node with the old secret still reaches others: %d %s %v", code, raw, err)
			}
		}
		for _, name := range fiveNodeNames[:4] {
			f.requireNoUnexpectedLoss(f.running[name])
		}
		f.stop("e", syscall.SIGKILL)
		f.folders["e"] = m.t.TempDir()
		f.writeSecrets("e", next)
		f.start("e")
		f.awaitReady("e")
		f.awaitMembers(f.folders["e"], "e", fiveNodeNames...)
		f.expect(f.httpAddr("e"), 201, "POST", "/orders", f.token, oneBookOrder)
		if members, _ := f.runCommand(f.folders["e"], "members"); !regexp.MustCompile(`(?m)^order +\S+ +b\nuser +\S+ +a$`).MatchString(members) {
			f.fail("the new node does not know the homes that were signed under the old secret: %s", members)
		}

		shown, _ := f.runCommand(f.folders["a"], "describe", "--cluster", "-o", "json")
		f.requireContains(shown, `"secret": true`)
		if out, code := f.runCommand(f.folders["a"], "backup", "--to", "backup"); code != 0 {
			f.fail("backup: %s", out)
		}
		f.requireNoSecrets(filepath.Join(f.folders["a"], "backup"), shown, old, next)
		for name, p := range f.running {
			p.Kill()
			f.requireNoSecrets(filepath.Join(f.folders[name], "holon-data"), p.FinalOutput(), old, next)
		}
	})
}

// requireNoSecrets fails the test if the text or a file in dir contains one of the secrets, or a PEM block.
func (m *machine) requireNoSecrets(dir, text string, secrets ...string) {
	all := []byte(text)
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			raw, _ := os.ReadFile(path) // the node may have replaced it
			all = append(all, raw...)
		}
		return err
	})
	for _, secret := range append(secrets, "hunter2", "-----BEGIN") {
		if err != nil || bytes.Contains(all, []byte(strings.TrimPrefix(secret, "hlns1."))) {
			m.fail("%s or the output has %.10s: %v", dir, secret, err)
		}
	}
}

// TestSecretRotationByRestarts checks that rolling restarts introduce and then rotate a cluster secret without a failed request.
func TestSecretRotationByRestarts(t *testing.T) {
	testenv.LongProof(t)
	old, next := trust.NewSecret(), trust.NewSecret()
	t.Parallel()
	takeCore(t)
	onMachine(t, func(m *machine) {
		f, three := newFiveNodeCluster(m), fiveNodeNames[:3]
		f.args["a"] = append(f.args["a"], "--join", "10.9.0.2,10.9.0.3")
		f.run("a", f.folders["a"], "-m", fiveNodeModules["a"], "--listen", "10.9.0.1", "--http-addr", f.httpAddr("a"), "--insecure-network")
		f.start("b", "--insecure-network")
		f.start("c", "--insecure-network")
		f.awaitReady(three...)
		f.awaitMembers(f.folders["c"], "c", three...)
		f.id, f.token = f.signUp(f.httpAddr("c"))
		restart := func(name string, more []string) {
			f.requireNoUnexpectedLoss(f.running[name])
			f.stop(name, syscall.SIGTERM)
			f.stopCounts[name]++
			f.start(name, more...)
			f.awaitReady(name)
			f.awaitMembers(f.folders[name], name, three...)
		}
		for _, step := range []struct {
			secrets string
			flags   []string
		}{{old, []string{"--insecure-network"}}, {old, nil}, {next + "," + old, nil}, {next, nil}} {
			m.env = []string{"HOLON_CLUSTER_SECRET=" + step.secrets}
			f.underLoad("c", func() {
				for _, name := range []string{"b", "a"} {
					restart(name, step.flags)
					f.expect(f.httpAddr("c"), 201, "POST", "/orders", f.token, oneBookOrder)
				}
			})
			f.underLoad("a", func() { restart("c", step.flags) })
		}
	})
}

// TestSecretOnOneMachine checks that a single node can add and drop a cluster secret and keep its data. While it has the secret, it
// refuses local nodes with another secret or none, and they log why.
func TestSecretOnOneMachine(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const web = "127.0.0.1:8080"
	onMachine(t, func(m *machine) {
		f, home := &fiveNodeCluster{machine: m}, m.t.TempDir()
		m.run("a", home)
		_, ada := m.signUp(web)
		before, _ := m.runCommand(home, "members")
		m.stop("a", syscall.SIGTERM)

		weak, code := m.runCommand(home, "run", "--cluster-secret", strings.Repeat("0123456789abcdef", 4))
		if m.requireContains(weak, "holon cluster secret"); code != exit.Config {
			m.fail("exit code %d: %s", code, weak)
		}
		m.env = []string{"HOLON_CLUSTER_SECRET=" + trust.NewSecret()}
		m.run("a", home)
		m.expect(web, 201, "POST", "/orders", ada, oneBookOrder)
		join := []string{"-m", "gateway", "--join", "127.0.0.1:7946"}
		m.run("same", m.t.TempDir(), join...)
		m.awaitMembers(home, "a", "a", "same")
		m.env = []string{"HOLON_CLUSTER_SECRET=" + trust.NewSecret()}
		m.run("other", m.t.TempDir(), join...)
		f.running["other"].AwaitOutput("it has another cluster_secret than this node")
		m.env = nil
		m.run("none", m.t.TempDir(), join...)
		f.running["none"].AwaitOutput("it has a cluster_secret, and this node has none")
		m.awaitMembers(home, "a", "a", "same")
		token, _ := m.runCommand(home, "token", "create", "-m", "order") // the data dir has an authority, and the command's environment no secret
		m.requireContains(token, "node a runs with cluster_secret")

		for _, name := range []string{"same", "other", "none", "a"} {
			m.stop(name, syscall.SIGTERM)
		}
		m.run("a", home)
		m.expect(web, 201, "POST", "/orders", ada, oneBookOrder)
		after, _ := m.runCommand(home, "members")
		heading, _, _ := strings.Cut(before, "\n")
		m.requireContains(after, heading)
	})
}

//go:build linux

package systemtest

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"holon/cmd/internal/cli/operate"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/modulestest/testenv"
)

// TestTwoMachines types what a person types who puts a module on a second machine. Its addresses are not loopback ones, so nobody
// there is believed without a certificate.
func TestTwoMachines(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	onMachine(t, func(m *machine) {
		for i := range byte(2) {
			if err := loopbackAddress(i+1, [4]byte{10, 9, 0, i + 1}, true); err != nil {
				m.fail("address: %v", err)
			}
		}
		first, second := m.t.TempDir(), m.t.TempDir()
		m.run("a", first, "-m", "gateway,registry,user", "--listen", "10.9.0.1")
		m.sees(first, "a", "a")

		refused, code := m.verb(second, "run", "-m", "order", "--name", "b", "--listen", "10.9.0.2", "--join", "10.9.0.1")
		m.want(refused, "the nodes of 10.9.0.1 require proof that it belongs to their cluster")
		m.want(refused, "the first node of a cluster starts without --join")
		m.want(refused, "holon token create -m order")
		if code != exit.Config {
			m.fail("exit code %d: %s", code, refused)
		}
		printed, _ := m.verb(first, "token", "create", "-m", "order")
		m.want(printed, "holon run -m order --listen auto --join 10.9.0.1 --token hln1.")
		_, line, _ := strings.Cut(strings.ReplaceAll(printed, "--listen auto", "--listen 10.9.0.2"), "holon run ")
		m.run("b", second, strings.Fields(line)...)
		m.sees(first, "a", "a", "b")
		m.sees(second, "b", "a", "b")

		const web = "127.0.0.1:8080"
		_, ada := m.signUp(web)
		m.ask(web, 201, "POST", "/orders", ada, oneBook)

		// The node has its certificate now: neither token nor seed are needed, and nobody else may use them.
		m.stop("b", syscall.SIGTERM)
		m.run("b", second, "-m", "order", "--listen", "10.9.0.2")
		m.sees(first, "a", "a", "b")
		m.ask(web, 201, "POST", "/orders", ada, oneBook)
		again, _ := m.verb(m.t.TempDir(), append([]string{"run", "--name", "c"}, strings.Fields(line)...)...)
		m.want(again, "the token was used by b")
		another, _ := m.verb(second, "run", "-m", "user", "--name", "d", "--listen", "10.9.0.2")
		m.want(another, "holon token create -m user")

		// It looks at others, and does not command them.
		seen, _ := m.verb(second, "describe", "--cluster")
		m.want(seen, "node a (holon")
		commanded, _ := m.verb(second, "user", "promote", "ada@example.com")
		m.want(commanded, "the certificate of node b does not allow it to control other nodes")
		if _, err := os.Stat(filepath.Join(second, "holon-data", datadir.AuthorityDir, datadir.AuthorityFile)); err != nil {
			m.fail("the second machine does not know its cluster: %v", err)
		}
	})
}

// invite makes a token for a node of these modules in the cluster of a folder.
func (m *machine) invite(folder, modules string) (made operate.CreatedToken) {
	printed, _ := m.verb(folder, "token", "create", "-m", modules, "-o", "json")
	if err := json.Unmarshal([]byte(printed), &made); err != nil {
		m.fail("%v: %s", err, printed)
	}
	return made
}

// verb runs a command in a folder until it ends by itself.
func (m *machine) verb(folder string, args ...string) (output string, code int) {
	c := exec.Command(binary, append(args, "--config", "none")...)
	c.Dir, c.Env = folder, nodetest.CleanEnv()
	stop := time.AfterFunc(30*time.Second, func() { _ = c.Process.Kill() })
	defer stop.Stop()
	out, _ := c.CombinedOutput() // the code says more
	return string(out), c.ProcessState.ExitCode()
}

func (m *machine) want(text, part string) {
	if !strings.Contains(text, part) {
		m.fail("%q is not in %s", part, text)
	}
}

// ask makes a request on this machine and expects a code, again for a while where a module is not there yet.
func (m *machine) ask(at string, code int, method, path, token, body string) (raw []byte) {
	last := 0
	for over := time.Now().Add(10 * time.Second); time.Now().Before(over); {
		var err error
		if last, raw, err = onThisThread(at, method, path, token, body); err == nil && last == code {
			return raw
		}
		if last != 0 && last != 503 {
			break
		}
		<-time.After(20 * time.Millisecond)
	}
	m.fail("%s %s: %d %s", method, path, last, raw)
	return nil
}

// signUp returns the id and the token of a new account.
func (m *machine) signUp(at string) (id, token string) { return m.signUpAs(at, "ada@example.com") }

func (m *machine) signUpAs(at, email string) (id, token string) {
	var account struct{ ID string }
	if err := json.Unmarshal(m.ask(at, 201, "POST", "/users", "", `{"name":"Ada","email":"`+email+`","password":"correct horse"}`), &account); err != nil {
		m.fail("account: %v", err)
	}
	var session struct {
		Token string `json:"access_token"`
	}
	if err := json.Unmarshal(m.ask(at, 201, "POST", "/sessions", "", `{"email":"`+email+`","password":"correct horse"}`), &session); err != nil {
		m.fail("session: %v", err)
	}
	return account.ID, session.Token
}

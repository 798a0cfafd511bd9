//go:build linux

package systemtest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/operate"
	"holon/cmd/internal/process/nodetest"
)

// Some tests move their thread into another network namespace. That must never be the main thread: /proc/net shows the main thread's
// namespace, so nodes that run in this process would no longer find each other's sockets there. This keeps it for the main goroutine.
func init() { runtime.LockOSThread() }

// machine is a network namespace in which nothing else listens, so that nodes get their default ports. Only the goroutine that created
// it, and the processes that it starts, are in the namespace.
type machine struct {
	t *testing.T
	// running has the node processes, by name.
	running map[string]*process
	// release is the binary that nodes run. Empty means the current one.
	release string
	// env has further variables for the nodes that start next.
	env []string
}

// onMachine runs a test in a network of its own.
func onMachine(t *testing.T, test func(*machine)) {
	t.Helper()
	done := make(chan struct{})
	var skipped error
	go func() {
		defer close(done)
		runtime.LockOSThread() // and never unlocked: the thread ends with the goroutine
		if err := syscall.Unshare(syscall.CLONE_NEWNET); err != nil {
			skipped = err
			return
		}
		if err := loopbackUp(); err != nil {
			t.Errorf("bring the loopback interface up: %v", err)
			return
		}
		test(&machine{t: t, running: make(map[string]*process)})
	}()
	<-done
	if errors.Is(skipped, syscall.EPERM) && os.Getenv("CI") != "true" {
		t.Skip("this user may not make the network that the test has to itself")
	}
	require.NoError(t, skipped)
}

// loopbackUp is "ip link set lo up".
func loopbackUp() error {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_DGRAM, 0)
	if err != nil {
		return err
	}
	defer syscall.Close(fd)
	var request struct { // struct ifreq with ifr_flags
		name  [syscall.IFNAMSIZ]byte
		flags uint16
		_     [22]byte
	}
	copy(request.name[:], "lo")
	request.flags = syscall.IFF_UP | syscall.IFF_RUNNING
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, uintptr(fd), syscall.SIOCSIFFLAGS, uintptr(unsafe.Pointer(&request))); errno != 0 {
		return errno
	}
	return nil
}

// run starts a node with its default ports in a folder, and does not wait for it.
func (m *machine) run(name, folder string, args ...string) {
	c := nodetest.Program{Path: cmp.Or(m.release, binary), Env: m.env}.
		Command(append([]string{"run", "--config", "none", "--log-format", "text", "--name", name}, args...)...)
	c.Dir = folder
	p := spawn(m.t, c)
	p.Name, p.Dir = name, filepath.Join(folder, "holon-data")
	m.running[name] = p
}

// stop ends a node, by a signal.
func (m *machine) stop(name string, sig syscall.Signal) {
	p := m.running[name]
	delete(m.running, name)
	_ = p.Cmd.Process.Signal(sig) // it may have exited already
	p.Wait()
}

// fail ends the test from a goroutine that is not its own.
func (m *machine) fail(format string, args ...any) {
	m.t.Helper()
	m.t.Errorf(format, args...)
	runtime.Goexit()
}

// awaitMembers waits until holon members on a node shows exactly these nodes, all ready.
func (m *machine) awaitMembers(folder, node string, want ...string) {
	var last string
	right := func(out []byte, err error) bool {
		var list admin.MemberList
		if last = fmt.Sprintf("%s %v", out, err); err != nil || json.Unmarshal(out, &list) != nil {
			return false
		}
		var ready []string
		for _, n := range list.Nodes {
			if n.State == "ready" {
				ready = append(ready, n.Node)
			}
		}
		slices.Sort(ready)
		return slices.Equal(ready, want) && len(list.Nodes) == len(want)
	}
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); <-time.After(20 * time.Millisecond) {
		c := exec.Command(binary, "members", "-o", "json", "--config", "none", "--node", node)
		c.Dir, c.Env = folder, nodetest.CleanEnv()
		if right(fetchMembers(folder, node)) && right(c.Output()) { // a process for every try would take most of a core
			return
		}
	}
	m.fail("%s never saw %s, but %s", node, strings.Join(want, ", "), last)
}

// fetchMembers gets /members from the admin port of a node that runs in a folder, in the network of this thread.
func fetchMembers(folder, node string) (raw []byte, err error) {
	var r admin.AdminEndpointRecord
	if raw, err = os.ReadFile(filepath.Join(folder, "holon-data", admin.NodesDir, node, admin.RecordFile)); err == nil {
		err = json.Unmarshal(raw, &r)
	}
	if err == nil {
		_, raw, err = requestOnThisThread(r.AdminAddr, "GET", "/members", "", "")
	}
	return raw, err
}

// createToken creates a join token for a node with these modules, in the cluster of a folder.
func (m *machine) createToken(folder, modules string) (made operate.CreatedToken) {
	printed, _ := m.runCommand(folder, "token", "create", "-m", modules, "-o", "json")
	if err := json.Unmarshal([]byte(printed), &made); err != nil {
		m.fail("%v: %s", err, printed)
	}
	return made
}

// runCommand runs a command in a folder, and returns its output and exit code. It kills the command after a minute.
func (m *machine) runCommand(folder string, args ...string) (output string, code int) {
	c := exec.Command(binary, append(args, "--config", "none")...)
	c.Dir, c.Env = folder, nodetest.CleanEnv()
	stop := time.AfterFunc(time.Minute, func() { _ = c.Process.Kill() })
	defer stop.Stop()
	out, _ := c.CombinedOutput() // the exit code is returned
	return string(out), c.ProcessState.ExitCode()
}

func (m *machine) requireContains(text, part string) {
	if !strings.Contains(text, part) {
		m.fail("%q is not in %s", part, text)
	}
}

// expect sends a request on this machine and requires a status. It retries for up to a minute after a 503 or a failed connection.
func (m *machine) expect(at string, code int, method, path, token, body string) (raw []byte) {
	last := 0
	for over := time.Now().Add(time.Minute); time.Now().Before(over); {
		var err error
		if last, raw, err = requestOnThisThread(at, method, path, token, body); err == nil && last == code {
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
	if err := json.Unmarshal(m.expect(at, 201, "POST", "/users", "", `{"name":"Ada","email":"`+email+`","password":"correct horse"}`), &account); err != nil {
		m.fail("account: %v", err)
	}
	var session struct {
		Token string `json:"access_token"`
	}
	if err := json.Unmarshal(m.expect(at, 201, "POST", "/sessions", "", `{"email":"`+email+`","password":"correct horse"}`), &session); err != nil {
		m.fail("session: %v", err)
	}
	return account.ID, session.Token
}

// mount writes files as Kubernetes updates a mounted secret: into a new read-only folder, to which a link is then moved.
func (m *machine) mount(dir string, files map[string]string) {
	must := func(err error) {
		if err != nil && !os.IsExist(err) {
			m.fail("mount %s: %v", dir, err)
		}
	}
	must(os.MkdirAll(dir, 0o700))
	version, err := os.MkdirTemp(dir, "..version")
	must(err)
	for name, text := range files {
		must(os.WriteFile(filepath.Join(version, name), []byte(text), 0o400))
		must(os.Symlink(filepath.Join("..data", name), filepath.Join(dir, name)))
	}
	must(os.Symlink(filepath.Base(version), filepath.Join(dir, "..next")))
	must(os.Rename(filepath.Join(dir, "..next"), filepath.Join(dir, "..data")))
}

// addAddresses gives the machine 10.9.0.1 and the next ones.
func (m *machine) addAddresses(n byte) {
	for i := range n {
		if err := setLoopbackAddress(i+1, [4]byte{10, 9, 0, i + 1}, true); err != nil {
			m.fail("address: %v", err)
		}
	}
}

// setHosts gives the machine a hosts file of its own.
func (m *machine) setHosts(text string) {
	file := filepath.Join(m.t.TempDir(), "hosts")
	err := os.WriteFile(file, []byte(text), 0o600)
	if err == nil {
		err = syscall.Unshare(syscall.CLONE_NEWNS)
	}
	if err == nil { // otherwise the next mount would reach the real machine
		err = syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, "")
	}
	if err == nil {
		err = syscall.Mount(file, "/etc/hosts", "", syscall.MS_BIND, "")
	}
	if err != nil {
		m.fail("hosts: %v", err)
	}
}

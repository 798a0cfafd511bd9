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
	"holon/cmd/internal/process/nodetest"
)

// Some tests move their thread into another network namespace. That must never be the main thread: /proc/net shows the main thread's
// namespace, so nodes that run in this process would no longer find each other's sockets there. This keeps it for the main goroutine.
func init() { runtime.LockOSThread() }

// machine is a network of its own: nothing else listens there, so that nodes get their usual ports. It is the thread of the
// goroutine that made it; processes that this goroutine starts are in it.
type machine struct {
	t *testing.T
	// running are the processes by a name.
	running map[string]*process
	// release is the program that nodes run, empty for this one.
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

// run starts a node with its usual ports in a folder.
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
	_ = p.Cmd.Process.Signal(sig) // it may have ended already, which is seen below
	p.Wait()
}

// fail ends the test from a goroutine that is not its own.
func (m *machine) fail(format string, args ...any) {
	m.t.Helper()
	m.t.Errorf(format, args...)
	runtime.Goexit()
}

// sees waits until holon members shows just these nodes in a node's view, all ready.
func (m *machine) sees(folder, node string, want ...string) {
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
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); <-time.After(20 * time.Millisecond) {
		c := exec.Command(binary, "members", "-o", "json", "--config", "none", "--node", node)
		c.Dir, c.Env = folder, nodetest.CleanEnv()
		if right(membersOf(folder, node)) && right(c.Output()) { // a process for every try would take most of a core
			return
		}
	}
	m.fail("%s never saw %s, but %s", node, strings.Join(want, ", "), last)
}

// membersOf asks the admin port of a node that runs in a folder, in the network of this thread.
func membersOf(folder, node string) (raw []byte, err error) {
	var r admin.NodeRecord
	if raw, err = os.ReadFile(filepath.Join(folder, "holon-data", admin.NodesDir, node, admin.RecordFile)); err == nil {
		err = json.Unmarshal(raw, &r)
	}
	if err == nil {
		_, raw, err = onThisThread(r.AdminAddr, "GET", "/members", "", "")
	}
	return raw, err
}

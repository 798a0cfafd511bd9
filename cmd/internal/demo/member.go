package demo

import (
	"os"
	"strings"
	"sync"

	"holon/cmd/internal/admin"
)

// member is a node and where it was found last. Its addresses stay, so that its console and its API can be opened again.
type member struct {
	name    string
	dir     string
	modules []string
	// back has it start again at once.
	back chan struct{}

	mu sync.Mutex
	// process is nil while the node is away, exited how the last one ended.
	process *os.Process
	exited  string
	at      map[string]string
	target  admin.Target
}

func newMember(name, dir string, modules ...string) *member {
	return &member{name: name, dir: dir, modules: modules, back: make(chan struct{}, 1)}
}

// flags are those of holon run. Ports are free ones at first, and the same again later.
func (m *member) flags(all []*member) []string {
	args := []string{"--config=none", "--log-format=text", "--data-dir=" + m.dir, "--name=" + m.name, "--modules=" + strings.Join(m.modules, ",")}
	own := m.addresses()
	for _, port := range []string{"http", "admin", "node", "gossip"} {
		addr := "127.0.0.1:0"
		if own[port] != "" {
			addr = own[port]
		}
		args = append(args, "--"+port+"-addr="+addr)
	}
	for _, other := range all {
		if seed := other.addresses()["gossip"]; other != m && seed != "" {
			args = append(args, "--join="+seed)
		}
	}
	return args
}

func (m *member) is(pid int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.process != nil && m.process.Pid == pid
}

func (m *member) began(p *os.Process) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.process = p
	select { // whoever asked for it to come back has got it
	case <-m.back:
	default:
	}
}

func (m *member) end() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.exited
}

func (m *member) addresses() map[string]string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.at
}

func (m *member) kill() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	process := m.process
	m.process = nil // it is as good as gone
	return process != nil && process.Kill() == nil
}

// ready is the node as a command finds it, where its process has been ready.
func (m *member) ready() (admin.Target, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.target, m.process != nil && m.process.Pid == m.target.Pid
}

func (m *member) comeBack() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.process != nil {
		return
	}
	select {
	case m.back <- struct{}{}:
	default:
	}
}

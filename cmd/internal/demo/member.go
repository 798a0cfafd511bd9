package demo

import (
	"os"
	"sync"

	"holon/cmd/internal/admin"
)

// member is a node and where it was found last. Its addresses stay, so that its console and its API can be opened again.
type member struct {
	name    string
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

func newMember(name string, modules ...string) *member {
	return &member{name: name, modules: modules, back: make(chan struct{}, 1)}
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

//go:build linux

package systemtest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/develop/scaffold/dockertest"
	"holon/transport/runtime/testkit/testenv"
)

// TestUpdateOfARealProgram changes the program of "holon new program", and deploys each change with its update.sh under load. Only
// Docker is a stand-in: the Dockerfile's steps, the replicas, their check, HAProxy and PostgreSQL are real.
func TestUpdateOfARealProgram(t *testing.T) {
	testenv.Deep(t)
	requireTools(t, "docker-compose", "bash", "busybox", "nsenter")
	if os.Getenv(deployedProgramVariable) == "" {
		home := t.TempDir()
		repository, err := filepath.Abs("../..")
		require.NoError(t, err)
		out, code := execInDir(t, home, nil, "sh", "-ec", `"$0" new program shop --from "$1"; cd shop; go run -trimpath . new deploy`, binary, repository)
		require.Zero(t, code, out)
		t.Setenv(deployedProgramVariable, filepath.Join(home, "shop"))
	}
	inOwnNetwork(t, func() {
		shop := newComposedProgram(t, os.Getenv(deployedProgramVariable))
		require.Contains(t, shop.requireUpdate(""), "shop has no data yet")
		first := shop.engine.Images.Find("shop")
		load := startNoteLoad(t)

		shop.shell("echo 'is no part of the program' > update.log")
		require.Contains(t, shop.requireUpdate(""), "safe to deploy")
		require.Nil(t, shop.engine.Images.Find("shop:previous"), "the same code is no other release")
		require.NotEqual(t, first, shop.engine.Images.Find("shop"))
		before := shop.engine.Images.Find("shop")

		shop.shell(`sed -i 's/json:"noticed"/json:"seen"/' $(find . -name note.go -not -path './third_party/*')`)
		out, code := shop.update("", nil)
		require.Equal(t, 1, code, out)
		require.Contains(t, out, "3 of 3 replicas serve version "+before.Version+"; correct the cause, or run this command again with --accept")
		var names []string
		for _, found := range regexp.MustCompile(`(?m)^(?:unsafe|refused)  (\S+): `).FindAllStringSubmatch(out, -1) {
			names = append(names, found[1])
		}
		require.Contains(t, names, "note.added:noticed")
		accept := "--accept " + strings.Join(names, ",")
		shop.requireUpdate(accept)
		require.Contains(t, shop.requireUpdate("--to previous"), "version "+before.Version+" runs")
		shop.requireUpdate(accept)
		shop.requireUpdate("--split")
		require.Equal(t, before, shop.engine.Images.Find("shop:previous"))
		require.Empty(t, load.takeFailures())

		shop.shell(`cd "$(dirname "$(find . -name 00001_notes.sql)")"
			printf -- '-- +holon portable\n-- +holon breaks older releases\n-- +goose Up\nALTER TABLE notes RENAME COLUMN name TO title;\n' > 00002_title.sql
			sed -i 's/notes (name)/notes (title)/; s/SELECT id, name/SELECT id, title/' ../*.go`)
		out = shop.interruptAfterMigration()
		require.Contains(t, out, "this release breaks the running one")
		require.Contains(t, out, "no replica was removed; run this command again")
		load.awaitSuccesses(40)
		require.NotEmpty(t, load.takeFailures())
		shop.requireUpdate("")
		require.Empty(t, load.takeFailures())
		require.Len(t, shop.backend.pl.findPods(func(*pod) bool { return true }), 2*(len(shop.backend.pl.templates)-1))

		confirmed := load.stop()
		stored, err := shop.backend.query("SELECT count(*) FROM note.notes WHERE title = ANY ('{" + strings.Join(confirmed, ",") + "}')")
		require.NoError(t, err)
		require.Equal(t, fmt.Sprint(len(confirmed)), stored)
	})
}

// composedProgram is a program's folder, whose update.sh has a stand-in for Docker.
type composedProgram struct {
	t       *testing.T
	dir     string
	backend podBackend
	engine  *dockertest.Engine
}

func newComposedProgram(t *testing.T, dir string) composedProgram {
	t.Helper()
	pl := newPlatform(t, binary, nil)
	pl.balanceWithHAProxy(filepath.Join(dir, "deploy"))
	backend := newPodBackend(pl, filepath.Join(dir, "deploy"))
	return composedProgram{t: t, dir: dir, backend: backend, engine: dockertest.NewEngine(t, backend)}
}

func (p composedProgram) shell(script string) {
	p.t.Helper()
	out, code := execInDir(p.t, p.dir, nil, "sh", "-ec", script)
	require.Zero(p.t, code, out)
}

func (p composedProgram) update(flags string, intercept func(dockertest.Call, func() error) error) (string, int) {
	p.t.Helper()
	began := time.Now()
	out, code := p.engine.Run(dockertest.Script{Dir: p.dir, Command: "sh deploy/update.sh " + flags, Intercept: intercept})
	p.t.Logf("update.sh %s took %s:\n%s", flags, time.Since(began).Round(time.Second), out)
	return out, code
}

func (p composedProgram) requireUpdate(flags string) string {
	p.t.Helper()
	out, code := p.update(flags, nil)
	require.Zero(p.t, code)
	return out
}

// interruptAfterMigration runs an update, and presses Ctrl-C as soon as the column title exists.
func (p composedProgram) interruptAfterMigration() string {
	p.t.Helper()
	isInterrupted := false
	out, code := p.update("", func(c dockertest.Call, run func() error) error {
		if _, err := p.backend.query("SELECT count(title) FROM note.notes"); err != nil || isInterrupted {
			return run()
		}
		isInterrupted = true
		return errors.Join(run(), c.Signal(syscall.SIGINT))
	})
	require.Equal(p.t, 1, code)
	return out
}

// noteLoad adds about 40 notes a second through the proxy, and never retries.
type noteLoad struct {
	t       *testing.T
	end     func()
	running sync.WaitGroup

	mu        sync.Mutex
	confirmed []string
	// failures counts the other responses by their status.
	failures map[int]int
}

func startNoteLoad(t *testing.T) *noteLoad {
	t.Helper()
	ended := make(chan struct{})
	l := &noteLoad{t: t, failures: map[int]int{}, end: sync.OnceFunc(func() { close(ended) })}
	t.Cleanup(func() { l.stop() })
	l.running.Go(func() {
		for n := 0; ; n++ {
			select {
			case <-ended:
				return
			case <-time.After(20 * time.Millisecond):
				l.add(fmt.Sprint("n", n))
			}
		}
	})
	return l
}

func (l *noteLoad) add(name string) {
	response, _ := (&apiClient{t: l.t, url: platformURL}).send("POST", "/notes", `{"name":"`+name+`"}`) // no response is a failure too
	l.mu.Lock()
	defer l.mu.Unlock()
	if response.code == 201 {
		l.confirmed = append(l.confirmed, name)
	} else {
		l.failures[response.code]++
	}
}

func (l *noteLoad) confirmedNames() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.confirmed)
}

func (l *noteLoad) awaitSuccesses(n int) {
	l.t.Helper()
	want := len(l.confirmedNames()) + n
	require.Eventually(l.t, func() bool { return len(l.confirmedNames()) >= want }, time.Minute, 50*time.Millisecond, "notes cannot be added")
}

// takeFailures returns the failures since its last call.
func (l *noteLoad) takeFailures() map[int]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	failures := l.failures
	l.failures = map[int]int{}
	l.t.Logf("failures by status: %v; %d requests have succeeded since the start", failures, len(l.confirmed))
	return failures
}

// stop ends the load, and returns the names of the notes that were confirmed.
func (l *noteLoad) stop() []string {
	l.end()
	l.running.Wait()
	return l.confirmedNames()
}

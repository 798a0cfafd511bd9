// Package postgrestest starts a PostgreSQL server for tests: the one that Debian's package or conda-forge's installs. It can put
// PgBouncer or a slow and faulty network in front of it.
package postgrestest

import (
	"bytes"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver that makes databases
)

// Server is a running server on a port of its own, with a temporary folder.
type Server struct {
	port int
	dir  string
	bin  string
	// settings are beside those that all have.
	settings []string
	run      *exec.Cmd
	out      bytes.Buffer
}

// shared is the server of this process's tests, running as long as one of them uses it.
var shared struct {
	mu    sync.Mutex
	users int
	*Server
}

// Database returns the address of a new, empty database, which is there until the test ends. The test is skipped where no server
// is installed; in CI it fails. With HOLON_TEST_POOLER set to "transaction" or "session", the address leads through a [Pooler] in that mode.
func Database(t testing.TB) string {
	t.Helper()
	if mode := os.Getenv("HOLON_TEST_POOLER"); mode != "" {
		return Pooler(t, direct(t), mode)
	}
	return direct(t)
}

// direct makes a database on the shared server.
func direct(t testing.TB) string {
	t.Helper()
	bin := find(t)
	shared.mu.Lock()
	defer shared.mu.Unlock()
	if shared.users == 0 {
		s, err := start(bin, initdb)
		if err != nil {
			t.Fatal(err)
		}
		shared.Server = s
	}
	shared.users++
	s := shared.Server
	t.Cleanup(func() {
		shared.mu.Lock()
		defer shared.mu.Unlock()
		if shared.users--; shared.users == 0 {
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		}
	})
	url, err := s.make()
	if err != nil {
		t.Fatal(err)
	}
	return url
}

// Start returns a server that is the test's alone, so that it can be stopped and started again. Settings are as in postgresql.conf, such
// as "fsync=on": without it commits do not wait for the disk.
func Start(t testing.TB, settings ...string) *Server {
	t.Helper()
	s, err := start(find(t), initdb, settings...)
	if err != nil {
		t.Fatal(err)
	}
	return s.closedAfter(t)
}

// closedAfter has the server closed when the test ends.
func (s *Server) closedAfter(t testing.TB) *Server {
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// Database returns the address of a new, empty database on the server.
func (s *Server) Database(t testing.TB) string {
	t.Helper()
	url, err := s.make()
	if err != nil {
		t.Fatal(err)
	}
	return url
}

func find(t testing.TB) string {
	t.Helper()
	if path, err := exec.LookPath("initdb"); err == nil {
		if target, err := filepath.EvalSymlinks(path); err == nil { // the other programs may have no link
			path = target
		}
		return filepath.Dir(path)
	}
	for _, pattern := range []string{"/usr/lib/postgresql/*/bin/initdb"} {
		if found, _ := filepath.Glob(pattern); len(found) > 0 {
			return filepath.Dir(found[len(found)-1])
		}
	}
	missing(t, "PostgreSQL server", "postgresql")
	return ""
}

// missing skips a test that needs a program, and fails it in CI.
func missing(t testing.TB, program, debianPackage string) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatalf("no %s is installed: apt-get install %s", program, debianPackage)
	}
	t.Skipf("skipped: no %s is installed (Debian: %s)", program, debianPackage)
}

// initdb is the command that makes the data folder of a new server.
var initdb = []string{"initdb", "-U", "holon", "-A", "trust", "-E", "UTF8", "--locale=C"}

// start runs a server on the data folder that the command fill makes.
func start(bin string, fill []string, settings ...string) (_ *Server, err error) {
	s := &Server{bin: bin, settings: settings}
	if s.dir, err = tempDir(); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.RemoveAll(s.dir))
		}
	}()
	data := filepath.Join(s.dir, "data")
	if out, err := s.command(fill[0], slices.Concat(fill[1:], []string{"-D", data, "--no-sync"})...).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%s: %w: %s", fill[0], err, out)
	}
	if s.port, err = freePort(); err != nil {
		return nil, err
	}
	return s, s.Run()
}

func (s *Server) command(name string, args ...string) *exec.Cmd {
	return command(s.dir, filepath.Join(s.bin, name), args...)
}

// Run starts the server, after Kill once more, and returns when it takes connections.
func (s *Server) Run() error {
	args := []string{"-D", filepath.Join(s.dir, "data"), "-p", strconv.Itoa(s.port)}
	for _, setting := range append([]string{"listen_addresses=127.0.0.1", "unix_socket_directories=", "max_connections=300", "fsync=off",
		"shared_buffers=64MB", "logging_collector=off"}, s.settings...) {
		args = append(args, "-c", setting)
	}
	s.run = s.command("postgres", args...)
	s.out.Reset()
	s.run.Stdout, s.run.Stderr = &s.out, &s.out
	if err := s.run.Start(); err != nil {
		return err
	}
	db, err := sql.Open("pgx", s.url("postgres"))
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }() // nothing was written
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	for {
		if err = db.PingContext(ctx); err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the server does not come up: %w: %s", err, s.out.String())
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// Kill ends the server at once, as a crash would.
func (s *Server) Kill() error {
	// Its children notice within moments that it is gone; SIGQUIT has it end them, and leaves recovery to the next start all the same.
	if err := s.run.Process.Signal(syscall.SIGQUIT); err != nil {
		return err
	}
	_ = s.run.Wait() // it did not end well
	return nil
}

// Close ends the server and removes its folder.
func (s *Server) Close() error {
	if s.run.ProcessState == nil {
		if err := s.Kill(); err != nil {
			return err
		}
	}
	return os.RemoveAll(s.dir)
}

func (s *Server) url(database string) string {
	return fmt.Sprintf("postgres://holon@127.0.0.1:%d/%s", s.port, database)
}

// make makes a database.
func (s *Server) make() (string, error) {
	name := "test_" + strings.ToLower(rand.Text())
	return s.url(name), s.exec("CREATE DATABASE " + name)
}

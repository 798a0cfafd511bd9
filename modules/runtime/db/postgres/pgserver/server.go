// Package pgserver runs PostgreSQL servers for tests, using the programs installed on the machine. It is part of holon's machinery,
// shared by postgrestest and modulestest.
//
// It must not import pgx's stdlib package, which would add a Go module to the go.sum of every program.
package pgserver

import (
	"bytes"
	"context"
	"crypto/rand"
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

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/wake"
)

// Server is a PostgreSQL server process with its own port and its own temporary folder.
type Server struct {
	Port   int
	dir    string
	BinDir string
	// settings are extra PostgreSQL settings. They override the defaults with which the server is started.
	settings []string
	process  *exec.Cmd
	output   bytes.Buffer
}

// shared is the server that the tests of this process share. It runs while at least one test uses it.
var shared struct {
	mu    sync.Mutex
	users int
	*Server
	// emptyData is a tar archive of a freshly initialised PostgreSQL data folder. Unpacking it is ten times faster than running
	// initdb. That matters because the server is started anew for every test that is not parallel.
	emptyData []byte
}

// initSharedServerDataDir creates the data folder of the PostgreSQL server that all tests of this process use. The caller holds
// shared.mu.
func initSharedServerDataDir(s *Server) error {
	if shared.emptyData != nil {
		unpack := Command(s.dir, "tar", "-x", "-f", "-")
		unpack.Stdin = bytes.NewReader(shared.emptyData)
		return runCommand(unpack)
	}
	if err := s.initDataDir(initdbCommand); err != nil {
		return err
	}
	archive, err := Command(s.dir, "tar", "-c", "-f", "-", "data").Output()
	if err == nil {
		shared.emptyData = archive
	}
	return err
}

// initDataDir creates the server's data folder by running a PostgreSQL program. args holds the program's name and its arguments.
func (s *Server) initDataDir(args []string) error {
	return runCommand(s.command(args[0], slices.Concat(args[1:], []string{"-D", filepath.Join(s.dir, "data"), "--no-sync"})...))
}

// runCommand runs c, and includes its output in the error.
func runCommand(c *exec.Cmd) error {
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", filepath.Base(c.Path), err, out)
	}
	return nil
}

// SharedServer returns the server that the tests of this process share. It runs at least until the test ends.
func SharedServer(t testing.TB, binDir string) *Server {
	t.Helper()
	shared.mu.Lock()
	defer shared.mu.Unlock()
	if shared.users == 0 {
		shared.Server = start(t, binDir, initSharedServerDataDir)
	}
	shared.users++
	s := shared.Server
	t.Cleanup(func() {
		shared.mu.Lock()
		defer shared.mu.Unlock()
		if shared.users--; shared.users == 0 {
			require.NoError(t, s.Close())
		}
	})
	return s
}

// Start starts a server for this test alone, and closes it when the test ends. initCommand is the PostgreSQL program, with its
// arguments, that creates the data folder. If it is nil, initdb is used.
func Start(t testing.TB, binDir string, initCommand []string, settings ...string) *Server {
	t.Helper()
	if initCommand == nil {
		initCommand = initdbCommand
	}
	s := start(t, binDir, func(s *Server) error { return s.initDataDir(initCommand) }, settings...)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

// CreateDatabase creates an empty database on the server, and returns its URL.
func (s *Server) CreateDatabase(t testing.TB) string {
	t.Helper()
	name := NewDatabaseName()
	require.NoError(t, s.Exec("CREATE DATABASE "+name))
	return s.URL(name)
}

// FindBinDir returns the folder that holds PostgreSQL's server programs. If they are not installed, it skips the test, or fails it in
// CI. advice is added to that message.
func FindBinDir(t testing.TB, advice string) string {
	t.Helper()
	if path, err := exec.LookPath("initdb"); err == nil {
		if target, err := filepath.EvalSymlinks(path); err == nil { // initdb may be the only program with a link in PATH
			path = target
		}
		return filepath.Dir(path)
	}
	for _, pattern := range []string{"/usr/lib/postgresql/*/bin/initdb", "/usr/pgsql-*/bin/initdb", "/opt/homebrew/opt/postgresql*/bin/initdb"} {
		if found, _ := filepath.Glob(pattern); len(found) > 0 {
			return filepath.Dir(found[len(found)-1])
		}
	}
	SkipMissingProgram(t, "PostgreSQL server", advice)
	return ""
}

// SkipMissingProgram skips the test because a program is not installed. If the environment variable CI is set, it fails the test
// instead.
func SkipMissingProgram(t testing.TB, program, advice string) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatalf("no %s is installed: %s", program, advice)
	}
	t.Skipf("skipped: no %s is installed: %s", program, advice)
}

// initdbCommand creates the data folder of a new server.
var initdbCommand = []string{"initdb", "-U", "holon", "-A", "trust", "-E", "UTF8", "--locale=C"}

// start creates a temporary folder, calls initData to create the data in it, and starts a server on a free port.
func start(t testing.TB, binDir string, initData func(*Server) error, settings ...string) *Server {
	t.Helper()
	s := &Server{BinDir: binDir, settings: settings, dir: TempDir(t)}
	err := initData(s)
	if err == nil {
		s.Port, err = FreePort()
	}
	if err == nil {
		err = s.StartProcess()
	}
	if err != nil {
		t.Fatal(errors.Join(err, os.RemoveAll(s.dir)))
	}
	return s
}

func (s *Server) command(name string, args ...string) *exec.Cmd {
	return Command(s.dir, filepath.Join(s.BinDir, name), args...)
}

// StartProcess starts the server process, and returns when it accepts connections. It may be called again after Kill.
func (s *Server) StartProcess() error {
	args := []string{"-D", filepath.Join(s.dir, "data"), "-p", strconv.Itoa(s.Port)}
	for _, setting := range append([]string{"listen_addresses=127.0.0.1", "unix_socket_directories=", "max_connections=300", "fsync=off",
		"shared_buffers=64MB", "logging_collector=off"}, s.settings...) {
		args = append(args, "-c", setting)
	}
	s.process = s.command("postgres", args...)
	s.output.Reset()
	s.process.Stdout, s.process.Stderr = &s.output, &s.output
	if err := s.process.Start(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for {
		err := s.exec(ctx, "SELECT")
		if err == nil {
			return nil
		}
		if wake.Sleep(ctx, 20*time.Millisecond) != nil {
			return fmt.Errorf("the PostgreSQL server did not accept connections in time: %w: %s", err, s.output.String())
		}
	}
}

// Kill stops the server immediately, as a crash would.
func (s *Server) Kill() error {
	// Unlike SIGKILL, SIGQUIT makes the server end its child processes too. The next start still needs crash recovery.
	if err := s.process.Process.Signal(syscall.SIGQUIT); err != nil {
		return err
	}
	_ = s.process.Wait() // an error is expected after the signal
	return nil
}

// Close stops the server and removes its folder.
func (s *Server) Close() error {
	if s.Running() {
		if err := s.Kill(); err != nil {
			return err
		}
	}
	return os.RemoveAll(s.dir)
}

// AddSetting overrides a setting from the server's next start on.
func (s *Server) AddSetting(setting string) { s.settings = append(s.settings, setting) }

// Dir returns the server's folder, which has the data in the subfolder "data".
func (s *Server) Dir() string { return s.dir }

// Running reports whether the server has not been killed since its last start.
func (s *Server) Running() bool { return s.process.ProcessState == nil }

// URL returns the URL of a database on the server, with the superuser holon as its user.
func (s *Server) URL(database string) string {
	return fmt.Sprintf("postgres://holon@127.0.0.1:%d/%s", s.Port, database)
}

// Exec runs one statement on a new connection to the database postgres.
func (s *Server) Exec(statement string) error { return s.exec(context.Background(), statement) }

func (s *Server) exec(ctx context.Context, statement string) error {
	conn, err := pgconn.Connect(ctx, s.URL("postgres"))
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }() // only the statement's result matters
	return conn.Exec(ctx, statement).Close()
}

// NewDatabaseName returns a random, unique name for a database.
func NewDatabaseName() string { return "test_" + strings.ToLower(rand.Text()) }

package dockertest

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// client is installed as docker, date and sleep. It sends its folder, two variables and its command line to the test, and exits with the
// first line of the response.
const client = `#!/usr/bin/env bash
exec 3<> /dev/tcp/127.0.0.1/$ENGINE_PORT
IFS=$'\t'
set -- "$PWD" "${COMPOSE_PROJECT_NAME+COMPOSE_PROJECT_NAME=$COMPOSE_PROJECT_NAME} ${HOLON_ACCEPT+HOLON_ACCEPT=$HOLON_ACCEPT}" "${0##*/}" "$@"
echo "$*" >&3
read -r code <&3
[ "$code" = 0 ] || exec >&2
cat <&3
exit "$code"
`

// Script is a command line for sh.
type Script struct {
	Dir, Command string
	Env          []string
	// Intercept, if set, gets each call of docker, date and sleep. It may let the call fail, or send the script a signal.
	Intercept func(c Call, run func() error) error
}

// Call is one command that a script has started.
type Call struct {
	// Args begin with the program's name. Env has only the variables that the compose files read.
	Args, Env []string
	Dir       string

	processGroup int
}

// Signal sends a signal to the script and its commands, as a terminal does.
func (c Call) Signal(s syscall.Signal) error { return syscall.Kill(-c.processGroup, s) }

// shell runs scripts with the client on PATH. Their go does nothing.
type shell struct {
	t      *testing.T
	engine *Engine
	bin    string
	// clock advances by a second whenever it is read, so that no two builds have the same time.
	clock time.Time
}

func newShell(t *testing.T, e *Engine) shell {
	t.Helper()
	for _, s := range []os.Signal{syscall.SIGINT, syscall.SIGHUP} {
		if signal.Ignored(s) { // as in a background job, whose children could not trap it
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
	// Another process writes the programs, because a file that a parallel test's child has inherited cannot be run.
	install := exec.CommandContext(t.Context(), "sh", "-ec", "tee docker date > sleep; echo '#!/bin/sh' > go; chmod +x *")
	install.Dir = t.TempDir()
	install.Stdin = strings.NewReader(client)
	require.NoError(t, install.Run())
	return shell{t: t, engine: e, bin: install.Dir, clock: time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC)}
}

func (s *shell) now() time.Time {
	s.clock = s.clock.Add(time.Second)
	return s.clock
}

func (s *shell) run(script Script) (string, int) {
	s.t.Helper()
	listener, err := new(net.ListenConfig).Listen(s.t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(s.t, err)
	_, port, err := net.SplitHostPort(listener.Addr().String())
	require.NoError(s.t, err)
	var out strings.Builder
	c := exec.CommandContext(s.t.Context(), "sh", "-c", "exec "+script.Command) //nolint:gosec // the test's own command
	c.Dir = script.Dir
	c.Env = append([]string{"PATH=" + s.bin + string(filepath.ListSeparator) + os.Getenv("PATH"), "ENGINE_PORT=" + port}, script.Env...)
	c.Stdout, c.Stderr = &out, &out
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	require.NoError(s.t, c.Start())
	var waiting sync.WaitGroup
	s.t.Cleanup(waiting.Wait)
	s.t.Cleanup(func() { _ = listener.Close() })                       // after a failed test, a further client must not wait for a response
	waiting.Go(func() { _ = errors.Join(c.Wait(), listener.Close()) }) // the caller checks the exit code
	for {
		conn, err := listener.Accept()
		if err != nil {
			waiting.Wait()
			return out.String(), c.ProcessState.ExitCode()
		}
		s.serve(conn, script, c.Process.Pid)
	}
}

func (s *shell) serve(conn net.Conn, script Script, processGroup int) {
	defer func() { _ = conn.Close() }() // a signal may have ended the client
	line, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		return
	}
	fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
	call := Call{Dir: fields[0], Env: strings.Fields(fields[1]), Args: fields[2:], processGroup: processGroup}
	var out string
	run := func() (err error) {
		out, err = s.execute(call)
		return err
	}
	if script.Intercept != nil {
		err = script.Intercept(call, run)
	} else {
		err = run()
	}
	if err != nil {
		fmt.Fprint(conn, "17\n", out, err, "\n")
		return
	}
	fmt.Fprint(conn, "0\n", out)
}

func (s *shell) execute(c Call) (string, error) {
	switch c.Args[0] {
	case "date":
		return s.now().Format("20060102-150405\n"), nil
	case "sleep":
		d, err := time.ParseDuration(c.Args[1] + "s")
		s.engine.backend.Sleep(d)
		return "", err
	default:
		return s.engine.docker(c)
	}
}

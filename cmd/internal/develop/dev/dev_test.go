package dev

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/txtar"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/cmd/internal/process"
	"holon/transport/runtime/testkit/testenv"
)

// splitDirVariable makes this test binary act as dev --split in the named folder, so that a test can kill dev.
const splitDirVariable = "DEV_TEST_SPLIT_IN"

func TestMain(m *testing.M) {
	if dir := os.Getenv(splitDirVariable); dir != "" {
		o := optionsIn(dir, os.Stdout)
		o.Split, o.Flags = true, Flags{"new-store": "b", "health-addr": "127.0.0.1:1"}
		fmt.Println(Run(context.Background(), o))
		return
	}
	goleak.VerifyTestMain(m)
}

func optionsIn(dir string, out io.Writer) Options {
	return Options{
		Dir: dir, CacheDir: filepath.Join(dir, ".cache"), Env: append(os.Environ(), "GOWORK=off", "NOTIFY_SOCKET="+filepath.Join(dir, "notify")), Out: out, Err: out, ConfigFiles: []string{"holon.yaml"},
		InitialPlan: StartupPlan{HTTP: anyPort}, Flags: Flags{"name": "mine"},
		Listen: func(addr string) (net.Listener, error) {
			ln, err := net.Listen("tcp", addr)
			if err == nil {
				fmt.Fprintf(out, "listening on %s\n", ln.Addr())
			}
			return ln, err
		},
	}
}

// capturedOutput holds what dev and its nodes have printed.
type capturedOutput struct {
	t *testing.T

	mu   sync.Mutex
	all  bytes.Buffer
	read int
}

func (o *capturedOutput) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.all.Write(b)
}

func (o *capturedOutput) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.all.String()
}

// await waits for the next match of a pattern in the output, and returns the match's last group.
func (o *capturedOutput) await(pattern string) (last string) {
	o.t.Helper()
	wanted := regexp.MustCompile("(?s)" + pattern)
	require.Eventually(o.t, func() bool {
		rest := o.String()[o.read:]
		at := wanted.FindStringSubmatchIndex(rest)
		if at != nil {
			last, o.read = rest[at[len(at)-2]:at[len(at)-1]], o.read+at[1]
		}
		return at != nil
	}, 3*time.Minute, 5*time.Millisecond, "no %s in:\n%s", pattern, o)
	return last
}

// pids returns the process IDs of all nodes that have started so far.
func (o *capturedOutput) pids() (all []int) {
	for _, m := range regexp.MustCompile(`pid (\d+)`).FindAllStringSubmatch(o.String(), -1) {
		pid, _ := strconv.Atoi(m[1])
		all = append(all, pid)
	}
	return all
}

// requireNoneLeft waits until all nodes have exited. A zombie counts as exited, because a container may have no process that reaps
// orphans.
func (o *capturedOutput) requireNoneLeft() {
	o.t.Helper()
	for _, pid := range o.pids() {
		require.Eventually(o.t, func() bool {
			stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
			return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) || bytes.Contains(stat, []byte(") Z "))
		}, time.Minute, 5*time.Millisecond, "process %d is left", pid)
	}
}

func get(addr string) string {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 3 * time.Minute}
	r, err := client.Get("http://" + addr)
	if err != nil {
		return err.Error()
	}
	defer r.Body.Close()
	body, _ := io.ReadAll(r.Body)
	return fmt.Sprint(r.StatusCode, " ", string(body))
}

// save writes a file as most editors do, by renaming another.
func save(t *testing.T, dir, name, content string) {
	t.Helper()
	path := filepath.Join(dir, name)
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path+"~", []byte(content), 0o600))
	require.NoError(t, os.Rename(path+"~", path))
}

// TestSession follows a developer through a session with the real toolchain. Each new binary costs a link, so the test causes most
// failures through the configuration.
func TestSession(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	tiny, err := txtar.ParseFile("testdata/tiny.txtar")
	require.NoError(t, err)
	require.NoError(t, txtar.Write(tiny, dir))
	contract := func(word string) {
		save(t, dir, "contract/contract.go", strings.Replace(string(tiny.Files[2].Data), "// one", "// "+word, 1))
	}

	out := &capturedOutput{t: t}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	stop := func() { cancel(); running.Wait() }
	defer stop()
	running.Go(func() { fmt.Fprintln(out, "result:", Run(ctx, optionsIn(dir, out))) })
	addr := out.await(`listening on (\S+)\n`)
	require.Regexp(t, "^503 .*the build failed.*program_not_running", get(addr), "the request waits for the first build")
	out.await(`pattern mood.txt: no matching files.*the build failed; requests get 503`)
	save(t, dir, "mood.txt", "glad")
	out.await(`mood.txt changed.*\[run --accept=all --http-addr=` + addr + ` --lb-grace=0s --name=mine --strict=true\]`)
	require.Equal(t, "200 one glad ", get(addr))

	var load sync.WaitGroup
	loading, stopLoad := context.WithCancel(ctx)
	defer func() { stopLoad(); load.Wait() }()
	statuses := make(map[string]bool)
	load.Go(func() {
		for tick := time.Tick(3 * time.Millisecond); loading.Err() == nil; <-tick {
			statuses[get(addr)[:3]] = true
		}
	})
	save(t, dir, "contract/more.go", "package contract\nfunc (")
	out.await(`more.go:2.*the build failed; the last good build keeps serving`)
	require.NoError(t, os.Remove(filepath.Join(dir, "contract", "more.go")))
	out.await(`the program is the same`)
	contract("bad")
	out.await(`the contract is bad.*go generate failed; the last good build keeps serving`)
	contract("two")
	out.await(`dev: ready`)
	require.Equal(t, "200 two glad ", get(addr))
	save(t, dir, "holon.yaml", "wrong")
	out.await(`the configuration is wrong.*the last good build keeps serving`)
	save(t, dir, "holon.yaml", "slow")
	require.Eventually(t, func() bool { _, err := os.Stat(filepath.Join(dir, "slow.log")); return err == nil }, time.Minute, 5*time.Millisecond)
	save(t, dir, "holon.yaml", "fine") // this change must cancel the hanging command
	out.await(`dev: ready`)
	require.Equal(t, "200 two glad fine", get(addr))
	stopLoad()
	load.Wait()
	require.Equal(t, map[string]bool{"200": true}, statuses)
	require.NotContains(t, out.String(), "contract.gen.go changed")
	require.NotContains(t, out.String(), filepath.Join(dir, "notify"), "a node must not report to the service manager of dev")
	require.Len(t, out.pids(), 3)

	require.NoError(t, syscall.Kill(out.pids()[2], syscall.SIGKILL))
	out.await(`the program has ended \(signal: killed\); requests get 503`)
	require.Regexp(t, "^503 .*has ended", get(addr))
	save(t, dir, "holon.yaml", "broken")
	out.await(`the start went wrong.*did not start \(exit status 3\).*requests get 503`)
	require.Regexp(t, "^503 .*the start failed", get(addr))
	save(t, dir, "holon.yaml", "mended")
	out.await(`holon.yaml changed.*pid`)
	require.Equal(t, "200 two glad mended", get(addr))
	stop()
	out.await(`result: <nil>`)
	out.requireNoneLeft()

	splitAndKill(t, dir)
}

func splitAndKill(t *testing.T, dir string) {
	t.Helper()
	save(t, dir, "holon.yaml", "broken")
	out, scratch := &capturedOutput{t: t}, filepath.Join(dir, ".tmp")
	require.NoError(t, os.Mkdir(scratch, 0o700))
	c := exec.Command(os.Args[0])
	c.Env, c.Stdout, c.Stderr = append(os.Environ(), splitDirVariable+"="+dir, "TMPDIR="+scratch), out, out
	dev, err := process.Start(c, func(bool) {})
	require.NoError(t, err)
	defer dev.Kill()
	addr := out.await(`listening on (\S+)\n`)
	out.await(`[bc]       \| the start went wrong\n.*node b did not start.*requests get 503`)
	out.requireNoneLeft()

	save(t, dir, "holon.yaml", "split")
	seed := "gossip-of-" + out.await(`changed.*?\na       \| pid (\d+) [^\n]* --gossip-addr=127.0.0.1:0 [^\n]* --join= [^\n]* --log-format=text --modules=a `)
	out.await(`dev: ready`)
	for _, line := range []string{ // the output of the nodes is copied asynchronously, so it can come after "ready"
		`\nb       \| pid .* --health-addr= --http-addr=` + addr + ` --join=` + seed + ` .* --new-store=b `,
		`\ngateway \| pid .* --health-addr=127.0.0.1:1 --http-addr=` + addr + ` --join=` + seed,
	} {
		require.Eventually(t, func() bool { return regexp.MustCompile(line).MatchString(out.String()) }, time.Minute, 5*time.Millisecond, "%s", out)
	}
	require.Equal(t, 1, strings.Count(out.String(), "--new-store"))
	require.NoError(t, syscall.Kill(out.pids()[1], syscall.SIGKILL))
	out.await(`node a has ended \(signal: killed\); it starts again at the next change`)
	require.Equal(t, "200 two glad split", get(addr))

	dev.Kill()
	out.requireNoneLeft()
	require.Eventually(t, func() bool { left, _ := os.ReadDir(scratch); return len(left) == 0 }, time.Minute, 5*time.Millisecond)
}

func TestWithoutSource(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	require.ErrorContains(t, Run(t.Context(), optionsIn(t.TempDir(), io.Discard)), "found no main package of a Go module in")
}

//go:build linux

package systemtest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"
)

// containerUser is the user of the image.
const containerUser = 65532

// pod is a replica with its own network, a random host name, and a root folder that has only what its template mounts.
type pod struct {
	*podTemplate
	host, ip string
	cmd      *exec.Cmd
	output   lockedBuffer
	// done is closed when the process has ended, and its address is gone.
	done chan struct{}
	// ready is the result of its probes. stopping is set when the platform has sent SIGTERM.
	ready, stopping atomic.Bool
}

// startPod starts a pod, and does not wait until it is ready.
func (pl *platform) startPod(from *podTemplate) *pod {
	pl.t.Helper()
	pl.started++
	p := &pod{podTemplate: from, host: from.name + "-" + strings.ToLower(rand.Text()[:15]), ip: fmt.Sprintf("10.77.1.%d", pl.started), done: make(chan struct{})}
	root, link := pl.createRoot(p), fmt.Sprint("veth", pl.started)
	p.cmd = &exec.Cmd{Path: "/" + filepath.Base(pl.image), Args: append([]string{filepath.Base(pl.image)}, p.args...), Env: p.env, Dir: "/",
		Stdout: &p.output, Stderr: &p.output, SysProcAttr: &syscall.SysProcAttr{
			Chroot: root, Credential: &syscall.Credential{Uid: containerUser, Gid: containerUser}, Pdeathsig: syscall.SIGKILL,
		}}
	thread, linked, started := make(chan int), make(chan error), make(chan error)
	pl.running.Go(func() {
		defer close(p.done)
		runtime.LockOSThread() // and never unlocked: the thread ends with the goroutine
		err := syscall.Unshare(syscall.CLONE_NEWNET | syscall.CLONE_NEWUTS | syscall.CLONE_NEWNS)
		thread <- syscall.Gettid()
		if err = errors.Join(err, <-linked); err == nil {
			err = p.enter(root, pl.image, pl.secretsDir)
		}
		if started <- err; err == nil {
			_ = p.cmd.Wait() // probe checks the exit code
			_ = runIP("link del eth0")
		}
	})
	linked <- runIP(fmt.Sprintf("link add %s up master bridge0 type veth peer name eth0 netns %d", link, <-thread))
	require.NoError(pl.t, <-started)
	pl.running.Go(func() { pl.probe(p) })
	return p
}

// createRoot makes the files that a container would see.
func (pl *platform) createRoot(p *pod) string {
	pl.t.Helper()
	root := filepath.Join(pl.roots, p.host)
	files := map[string]string{"/etc/resolv.conf": "nameserver " + platformIP + "\n", filepath.Base(pl.image): "", "/proc/mounted": ""}
	if pl.imageEtc != "" {
		require.NoError(pl.t, os.CopyFS(filepath.Join(root, "etc"), os.DirFS(pl.imageEtc)))
	}
	for path, name := range p.secrets {
		pl.writeSecretIfAbsent(name)
		files[path] = "" // enter mounts the secret's file here
	}
	for path, text := range files {
		require.NoError(pl.t, os.MkdirAll(filepath.Dir(filepath.Join(root, path)), 0o755))
		require.NoError(pl.t, os.WriteFile(filepath.Join(root, path), []byte(text), 0o444))
	}
	for _, path := range p.writable {
		require.NoError(pl.t, os.Mkdir(filepath.Join(root, path), 0o700))
		require.NoError(pl.t, os.Chown(filepath.Join(root, path), containerUser, containerUser))
	}
	return root
}

// writeSecretIfAbsent creates a secret's file in secretsDir. It keeps an existing file, which the test may have changed.
func (pl *platform) writeSecretIfAbsent(name string) {
	pl.t.Helper()
	require.Contains(pl.t, pl.secrets, name)
	path := filepath.Join(pl.secretsDir, name)
	if _, err := os.Stat(path); err != nil {
		require.NoError(pl.t, os.WriteFile(path, []byte(pl.secrets[name]), 0o644))
	}
}

// enter sets up the namespaces of this thread, and starts the process in them. It mounts the file of each secret, as Compose does.
func (p *pod) enter(root, image, secretsDir string) error {
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("keep mounts from other namespaces: %w", err)
	}
	for path, name := range p.secrets {
		if err := syscall.Mount(filepath.Join(secretsDir, name), filepath.Join(root, path), "", syscall.MS_BIND, ""); err != nil {
			return fmt.Errorf("mount the secret %s: %w", name, err)
		}
	}
	if err := errors.Join(
		syscall.Mount(image, filepath.Join(root, filepath.Base(image)), "", syscall.MS_BIND, ""),
		syscall.Mount("proc", filepath.Join(root, "proc"), "proc", 0, ""),
		syscall.Sethostname([]byte(p.host)),
		runIP("link set lo up", "address add "+p.ip+"/16 dev eth0", "link set eth0 up", "route add default via "+platformIP),
	); err != nil {
		return err
	}
	return p.cmd.Start()
}

// runIP runs commands of iproute2 in the network of this thread.
func runIP(commands ...string) error {
	c := exec.Command("ip", "-batch", "-")
	c.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("ip %q: %w: %s", commands, err, out)
	}
	return nil
}

// probe polls a pod's readiness until it exits. The pod may exit only after it is stopped, and only with code 0.
func (pl *platform) probe(p *pod) {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	// Until the pod is ready, poll more often than its template says, so that it gets requests as early as on any real platform.
	for pause, failures := 50*time.Millisecond, 0; ; {
		select {
		case <-p.done:
			if code := p.cmd.ProcessState.ExitCode(); !pl.ending.Load() && (code != 0 || !p.stopping.Load()) {
				pl.t.Errorf("%s has ended with %d", p.host, code)
			}
			p.ready.Store(false)
			return
		case <-time.After(pause):
		}
		request, _ := http.NewRequestWithContext(context.Background(), http.MethodGet, "http://"+p.ip+p.readyAt, nil) // the URL is valid
		response, err := client.Do(request)
		if err == nil {
			_ = response.Body.Close() // only the status matters
		}
		if failures++; err == nil && response.StatusCode == http.StatusOK {
			pause, failures = p.period, 0
		}
		p.ready.Store(failures == 0 || p.ready.Load() && failures < p.threshold)
	}
}

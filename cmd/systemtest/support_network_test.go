//go:build linux

package systemtest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// netns is a network namespace. A nil *netns is the test's own.
type netns struct{ file *os.File }

func newNetns(t *testing.T) *netns {
	t.Helper()
	n := &netns{}
	err := onOwnThread(func() (err error) {
		if err = unix.Unshare(unix.CLONE_NEWNET); err == nil {
			n.file, err = os.Open("/proc/thread-self/ns/net")
		}
		return err
	})
	if errors.Is(err, unix.EPERM) && os.Getenv("CI") != "true" {
		t.Skip("this user may not make network namespaces")
	}
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.file.Close()) })
	return n
}

// onOwnThread calls do, and then returns its thread to the network of the test.
func onOwnThread(do func() error) (err error) {
	runtime.LockOSThread()
	own, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		runtime.UnlockOSThread()
		return err
	}
	defer own.Close()
	defer func() {
		if unix.Setns(int(own.Fd()), unix.CLONE_NEWNET) == nil { // a thread that stays locked ends with its goroutine
			runtime.UnlockOSThread()
		}
	}()
	return do()
}

// within calls do in the namespace: its sockets and processes are there.
func (n *netns) within(do func() error) error {
	if n == nil {
		return do()
	}
	return onOwnThread(func() error {
		if err := unix.Setns(int(n.file.Fd()), unix.CLONE_NEWNET); err != nil {
			return err
		}
		return do()
	})
}

func (n *netns) ip(commands ...string) error {
	return n.within(func() error {
		c := exec.Command("ip", "-batch", "-")
		c.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
		if out, err := c.CombinedOutput(); err != nil {
			return fmt.Errorf("ip %q: %w: %s", commands, err, out)
		}
		return nil
	})
}

// dial connects to a port on the namespace's loopback. net.Dial within would wait on a locked thread, and a burst of those stalls the test.
func (n *netns) dial(addr string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	var fd int
	if err := n.within(func() (err error) {
		fd, err = unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		return err
	}); err != nil {
		return nil, err
	}
	socket := os.NewFile(uintptr(fd), addr)
	defer socket.Close()
	if err := unix.Connect(fd, &unix.SockaddrInet4{Addr: to.Addr().As4(), Port: int(to.Port())}); err != nil {
		return nil, err
	}
	return net.FileConn(socket)
}

// forward returns a loopback address that the test can use for a server that listens at the same address in the namespace.
func (n *netns) forward(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	addr := ln.Addr().String()
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	var running sync.WaitGroup
	t.Cleanup(func() { stop(); _ = ln.Close(); running.Wait() })
	pump := func(dst, src net.Conn) {
		defer context.AfterFunc(ctx, func() { _ = src.Close() })()
		_, _ = io.Copy(dst, struct{ io.Reader }{src}) // either end may hang up
		_ = dst.Close()
	}
	running.Go(func() {
		for in, err := ln.Accept(); err == nil; in, err = ln.Accept() {
			out, err := n.dial(addr)
			if err != nil {
				_ = in.Close() // the node is down
				continue
			}
			running.Go(func() { pump(in, out) })
			running.Go(func() { pump(out, in) })
		}
	})
	return addr
}

// lan is a switch for machines that are each a namespace. They reach only each other.
type lan struct {
	t        *testing.T
	bridge   *netns
	machines int
}

func newLAN(t *testing.T) *lan {
	t.Helper()
	if _, err := exec.LookPath("ip"); err != nil && os.Getenv("CI") != "true" {
		t.Skip("needs ip, of the package iproute2")
	}
	l := &lan{t: t, bridge: newNetns(t)}
	require.NoError(t, l.bridge.ip("link add br0 type bridge", "link set br0 up"))
	return l
}

// add plugs a new machine in, and returns its address.
func (l *lan) add(name string) (*netns, string) {
	l.t.Helper()
	l.machines++
	n, ip := newNetns(l.t), fmt.Sprint("10.9.0.", l.machines)
	require.NoError(l.t, l.bridge.ip(fmt.Sprintf("link add to-%s type veth peer name eth0 netns /proc/%d/fd/%d", name, os.Getpid(), n.file.Fd()),
		"link set to-"+name+" master br0 up"))
	require.NoError(l.t, n.ip("link set lo up", "address add "+ip+"/24 dev eth0", "link set eth0 up"))
	return n, ip
}

// cut drops all packets from and to a machine. Its own link stays up, so no sender gets an error.
func (l *lan) cut(name string) error { return l.bridge.ip("link set to-" + name + " nomaster") }

func (l *lan) reconnect(name string) error { return l.bridge.ip("link set to-" + name + " master br0") }

// requestOnThisThread makes a request over a connection of its own. An http.Client dials on a thread that may be in another network.
func requestOnThisThread(addr, method, path, token, body string) (code int, raw []byte, err error) {
	conn, err := net.DialTimeout("tcp", addr, 5*time.Second)
	if err != nil {
		return 0, nil, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		return 0, nil, err
	}
	q, err := http.NewRequest(method, "http://"+addr+path, strings.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	q.Close = true
	q.Header.Set("Content-Type", "application/json")
	if token != "" {
		q.Header.Set("Authorization", "Bearer "+token)
	}
	if err := q.Write(conn); err != nil {
		return 0, nil, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), q)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	raw, err = io.ReadAll(resp.Body)
	return resp.StatusCode, raw, err
}

// setLoopbackAddress is "ip address add IP/32 dev lo", or del if up is false. Without its address a node can neither send nor receive,
// even on open connections.
func setLoopbackAddress(alias byte, ip [4]byte, up bool) error {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_DGRAM, 0)
	if err != nil {
		return err
	}
	defer syscall.Close(fd)
	name := "lo:" + string('0'+rune(alias))
	if !up {
		return setInterfaceFlags(fd, name, 0)
	}
	for _, set := range []struct {
		request uintptr
		value   [4]byte
	}{{syscall.SIOCSIFADDR, ip}, {syscall.SIOCSIFNETMASK, [4]byte{255, 255, 255, 255}}} {
		var r struct { // struct ifreq with ifr_addr
			name [syscall.IFNAMSIZ]byte
			addr syscall.RawSockaddrInet4
			_    [8]byte
		}
		copy(r.name[:], name)
		r.addr.Family, r.addr.Addr = syscall.AF_INET, set.value
		if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, uintptr(fd), set.request, uintptr(unsafe.Pointer(&r))); errno != 0 {
			return errno
		}
	}
	return nil
}

func setInterfaceFlags(fd int, name string, flags uint16) error {
	var r struct { // struct ifreq with ifr_flags
		name  [syscall.IFNAMSIZ]byte
		flags uint16
		_     [22]byte
	}
	copy(r.name[:], name)
	r.flags = flags
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, uintptr(fd), syscall.SIOCSIFFLAGS, uintptr(unsafe.Pointer(&r))); errno != 0 {
		return errno
	}
	return nil
}

package ports

import (
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
)

func TestTakeSockets(t *testing.T) {
	t.Parallel()
	file := func(name string) *os.File {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		defer ln.Close()
		raw, err := ln.(*net.TCPListener).File()
		require.NoError(t, err)
		defer raw.Close()
		fd, err := syscall.Dup(int(raw.Fd()))
		require.NoError(t, err)
		return os.NewFile(uintptr(fd), name)
	}
	read, write, err := os.Pipe()
	require.NoError(t, err)
	t.Cleanup(func() { _ = write.Close() })
	for name, c := range map[string]struct {
		files []*os.File
		want  string
	}{
		"unknown name": {[]*os.File{file("http"), file("grpc")}, `socket "grpc" is not named after a port of the node`},
		"no listener":  {[]*os.File{read}, "cannot listen"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := socketsFromFiles(c.files)
			require.ErrorContains(t, err, c.want)
			_, code := exit.MessageAndCode(err)
			require.Equal(t, exit.Config, code)
		})
	}
	for _, files := range [][]*os.File{
		{file("holon.socket")}, {file("holon.socket"), file("holon.socket")}, // systemd's default name for a socket
		{file("http"), file("http"), file("http")},
	} {
		all, err := socketsFromFiles(files)
		require.NoError(t, err)
		copies, err := all.Duplicate()
		require.NoError(t, err)
		require.Len(t, copies["http"], len(files))
		require.NoError(t, copies.Close())
		http := all.takeForPort("http")
		require.Len(t, http, len(files))
		require.NoError(t, all.checkAllSocketsUsed())
		require.NoError(t, InheritedSockets{"http": http}.Close())
	}
}

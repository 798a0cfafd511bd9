package pg_test

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/runtime/testkit/testenv"
)

// rewritingProxy returns the address of a proxy that replaces a text in what clients send by another of the same length.
func rewritingProxy(t *testing.T, address, from, to string) string {
	t.Helper()
	u, err := url.Parse(address)
	require.NoError(t, err)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var all sync.WaitGroup
	t.Cleanup(all.Wait)
	context.AfterFunc(t.Context(), func() { _ = listener.Close() })
	host := u.Host
	all.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			server, err := new(net.Dialer).DialContext(t.Context(), "tcp", host)
			if err != nil {
				_ = client.Close()
				continue
			}
			all.Go(func() { _, _ = io.Copy(client, server); _ = client.Close() })
			all.Go(func() {
				defer server.Close()
				piece := make([]byte, 1<<16)
				for n, err := client.Read(piece); err == nil; n, err = client.Read(piece) {
					_, _ = server.Write(bytes.ReplaceAll(piece[:n], []byte(from), []byte(to)))
				}
			})
		}
	})
	u.Host = listener.Addr().String()
	return u.String()
}

func TestProxyThatDropsSettings(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	refused := func(from, to, want string) {
		t.Helper()
		require.ErrorContains(t, storagetest.NewStore(t, storagetest.NodeAt(t, rewritingProxy(t, address, from, to))).Open(t.Context()), want)
	}
	const path, other, public = `"search_path":`, `"holon.other":`, `the schema "public" instead of "order"`
	const isolation = "ISOLATION LEVEL SERIALIZABLE"
	refused(isolation, strings.Repeat(" ", len(isolation)), `"read committed" instead of "serializable"`)
	refused(path, other, public)
	require.Equal(t, "public", storagetest.AsAdmin(t, address, allSchemas))
	require.Equal(t, "0", storagetest.AsAdmin(t, address, "SELECT count(*) FROM pg_tables WHERE schemaname = 'public'"))
	storagetest.OpenAndClose(t, storagetest.NodeAt(t, address))
	refused(path, other, public)
}

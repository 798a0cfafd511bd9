package ports

import (
	"bufio"
	"io"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/settings"
	"holon/configs/runtime/loader"
	"holon/modules/runtime/kernel"
	"holon/transport/runtime/http/httpapi"
)

// TestRedirectStops checks that the stop waits for the request of a client that has just connected.
func TestRedirectStops(t *testing.T) {
	t.Parallel()
	loaded, err := loader.Load(loader.Sources{}, nil)
	require.NoError(t, err)
	o := &Opener{Settings: &settings.Settings{Loaded: loaded}, Ports: new(kernel.Ports), Log: slog.New(slog.DiscardHandler)}
	o.Settings.Config.HTTP.Redirect.Addr = "127.0.0.1:0"
	limits := httpapi.DefaultLimits()
	limits.IdleGrace = time.Minute
	s := o.NewRedirectPort(http.RedirectHandler("https://shop.example.com/", http.StatusPermanentRedirect), limits)
	require.NoError(t, s.Start(t.Context()))
	dial := func() (net.Conn, error) {
		return new(net.Dialer).DialContext(t.Context(), "tcp", o.Ports.All()[Redirect])
	}
	c, err := dial()
	require.NoError(t, err)
	defer c.Close()
	require.Eventually(t, func() bool { return s.web.Connections() == 1 }, time.Minute, time.Millisecond)

	stopped := make(chan error)
	go func() { stopped <- s.Stop(t.Context()) }()
	require.Eventually(t, func() bool {
		late, err := dial()
		return err != nil || late.Close() != nil
	}, time.Minute, time.Millisecond)
	_, err = io.WriteString(c, "GET / HTTP/1.1\r\nHost: shop.example.com\r\n\r\n")
	require.NoError(t, err)
	line, err := bufio.NewReader(c).ReadString('\n')
	require.NoError(t, err)
	require.Contains(t, line, "308")
	require.NoError(t, c.Close())
	require.NoError(t, <-stopped)
}

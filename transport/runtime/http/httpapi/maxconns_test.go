package httpapi_test

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/http/httpapi"
)

// oneConnServer is a server of one connection, with its log.
func oneConnServer(t *testing.T, h http.Handler) (*httpapi.Server, *pipes, *logBuffer) {
	t.Helper()
	l, log, p := httpapi.DefaultLimits(), &logBuffer{}, newPipes()
	l.MaxConns = 1
	s := httpapi.NewServer(h, l, log.logger())
	s.Start(p, func(err error) { t.Errorf("the server died: %v", err) })
	return s, p, log
}

// TestConnectionsOverTheLimitWait checks that such connections wait for a slot, unlike those over the limit of an address.
func TestConnectionsOverTheLimitWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, p, _ := oneConnServer(t, http.NotFoundHandler())
		defer stop(t, s)
		require.False(t, s.Full())
		first := p.dial(t)
		requestOK(first)
		require.True(t, s.Full())
		second, third := p.dial(t), make(chan *client)
		go func() { third <- p.dial(t) }()
		responded := make(chan struct{})
		go func() {
			requestOK(second)
			close(responded)
		}()
		synctest.Wait()
		require.Empty(t, third, "it is not even accepted")
		require.Empty(t, responded)
		require.Equal(t, 1, s.Connections())
		require.NoError(t, first.Close())
		<-responded
		require.NoError(t, second.Close())
		last := <-third
		requestOK(last)
		require.NoError(t, last.Close())
		synctest.Wait()
		require.False(t, s.Full())
	})
}

// TestWaitingClientIsServedWhenTheServerStops matters because the client has been accepted, so no other server can serve it.
func TestWaitingClientIsServedWhenTheServerStops(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, p, _ := oneConnServer(t, http.NotFoundHandler())
		first := p.dial(t)
		requestOK(first)
		second := p.dial(t)
		synctest.Wait()
		stopped := make(chan error, 1)
		go func() { stopped <- s.Shutdown(t.Context()) }()
		requestOK(second)
		second.requireClosed()
		first.requireClosed()
		require.NoError(t, <-stopped)
		require.Zero(t, s.Connections())
	})
}

func TestFullServerLogsAWarning(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		handler func(t *testing.T) http.Handler
		want    string
	}{
		{func(t *testing.T) http.Handler { return slowAPI(t, 0) },
			`level=WARN msg="all public connections are in use: new ones wait" connections=1 hint=gateway.max_connections`},
		{func(*testing.T) http.Handler { return http.NotFoundHandler() },
			`level=WARN msg="all connections are in use: new ones wait" address=127.0.0.1:80 connections=1`},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, p, log := oneConnServer(t, row.handler(t))
			defer stop(t, s)
			open := p.dial(t)
			requestOK(open)
			require.Empty(t, log.String(), "nobody waits")
			for minute := range 3 {
				for range 10 {
					next := p.dial(t)
					synctest.Wait()
					require.NoError(t, open.Close())
					requestOK(next)
					open = next
				}
				require.Equal(t, minute+1, strings.Count(log.String(), row.want), "%s", log)
				<-time.After(time.Minute)
			}
		})
	}
}

func TestServerWithoutALimitIsNeverFull(t *testing.T) {
	t.Parallel()
	l := httpapi.DefaultLimits()
	l.MaxConns = 0
	s := httpapi.NewServer(http.NotFoundHandler(), l, slog.New(slog.DiscardHandler))
	require.False(t, s.Full())
}

// TestLongestIdleConnectionIsEvicted checks that a waiting client evicts an idle connection, unless that was used recently.
func TestLongestIdleConnectionIsEvicted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, p := httpapi.DefaultLimits(), newPipes()
		l.MaxConns = 3
		s := httpapi.NewServer(http.NotFoundHandler(), l, slog.New(slog.DiscardHandler))
		s.Start(p, func(err error) { t.Errorf("the server died: %v", err) })
		defer stop(t, s)
		silent := p.dial(t)
		<-time.After(100 * time.Millisecond)
		old, busy := p.dial(t), p.dial(t)
		requestOK(old)
		requestOK(busy)
		<-time.After(500 * time.Millisecond)
		requestOK(busy)
		began := time.Now()
		next := p.dial(t)
		requestOK(next)
		require.InDelta(t, 400*time.Millisecond, time.Since(began), float64(250*time.Millisecond), "as soon as one has been idle for a second")
		silent.requireClosed() // it has never sent a request
		requestOK(old)
		requestOK(busy)
		<-time.After(2 * time.Second)
		requestOK(busy)
		requestOK(next)
		began = time.Now()
		last := p.dial(t)
		requestOK(last)
		require.Zero(t, time.Since(began))
		old.requireClosed()
		for _, c := range []*client{busy, next, last} {
			requestOK(c)
			require.NoError(t, c.Close())
		}
	})
}

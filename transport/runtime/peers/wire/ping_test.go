package wire_test

import (
	"bytes"
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/wire"
)

// TestAQuietConnectionStays checks that an idle connection stays open while both sides respond to pings.
func TestAQuietConnectionStays(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newPipeNetwork(t)
		n.serve(func(ctx context.Context, _ *wire.Request, _ *bytes.Buffer) error {
			<-time.After(time.Hour)
			return nil
		})
		c := n.dial()
		_, err := callMethod(t.Context(), c, "a.b", nil)
		require.NoError(t, err, "after an hour")
		require.Zero(t, n.client.sum(t, "holon_wire_refused_total")+n.server.sum(t, "holon_wire_refused_total"))
	})
}

// TestSilentPeerIsClosed checks on each side that the connection ends after Quiet plus Answer, and that its calls are lost.
func TestSilentPeerIsClosed(t *testing.T) {
	t.Parallel()
	for name, reads := range map[string]bool{"takes all and says nothing": true, "takes nothing": false} {
		t.Run("acceptor "+name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				n := newPipeNetwork(t)
				go func() {
					nc := n.acceptHandshake()
					if reads {
						_, _ = io.Copy(io.Discard, nc)
					}
				}()
				c := n.dial()
				began := time.Now()
				_, err := callMethod(t.Context(), c, "a.b", nil)
				var lost *wire.LostError
				require.ErrorAs(t, err, &lost)
				require.Equal(t, 10*time.Second, time.Since(began))
				<-c.Done()
				synctest.Wait()
				require.ErrorContains(t, c.Err(), "nothing received")
				require.InDelta(t, 1, n.client.refused(t, "silent"), 0)
				require.Equal(t, 1, n.client.log.count("reason=silent"))
			})
		})
		t.Run("dialer "+name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				n := newPipeNetwork(t)
				ended := make(chan error, 1)
				s := n.serve(func(ctx context.Context, _ *wire.Request, _ *bytes.Buffer) error {
					<-ctx.Done()
					ended <- ctx.Err()
					return nil
				})
				nc, err := n.connect(t.Context(), "", "")
				require.NoError(t, err)
				dialHandshake(t, nc)
				_, err = nc.Write(wire.AppendFrame(nil, wire.KindCall, 1, message("a.b", "")))
				require.NoError(t, err)
				began := time.Now()
				if reads {
					go func() { _, _ = io.Copy(io.Discard, nc) }()
				}
				require.Equal(t, context.Canceled, <-ended)
				require.Equal(t, 10*time.Second, time.Since(began))
				synctest.Wait()
				require.Empty(t, s.Connections())
				require.InDelta(t, 1, n.server.refused(t, "silent"), 0)
				nc.Close()
			})
		})
	}
}

// TestStalledWriteClosesTheConnection uses a peer that sends pings and does not read the pongs.
func TestStalledWriteClosesTheConnection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newPipeNetwork(t)
		s := n.serve(echo)
		nc, err := n.connect(t.Context(), "", "")
		require.NoError(t, err)
		dialHandshake(t, nc)
		began := time.Now()
		for err == nil {
			_, err = nc.Write(wire.AppendFrame(nil, wire.KindPing, 1, nil))
			<-time.After(time.Second)
		}
		require.InDelta(t, 13, time.Since(began).Seconds(), 4)
		synctest.Wait()
		require.Empty(t, s.Connections())
		require.InDelta(t, 1, n.server.refused(t, "stalled"), 0)
		nc.Close()
	})
}

// TestCallerCanCancelWhileWritesBlock checks that a canceled call returns while its frame is still queued.
func TestCallerCanCancelWhileWritesBlock(t *testing.T) {
	t.Parallel()
	addr, accepted := rawListen(t)
	c, _ := dial(t, addr, func(p *wire.DialParams) { p.Limits.Quiet, p.Limits.Answer = time.Hour, time.Hour }) // only ctx can end the calls
	accepted()
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	done := make(chan error, 64)
	for i := range cap(done) {
		go func() {
			_, err := callMethod(ctx, c, "a.b", make([]byte, (i%2)*wire.MaxMessage/2+20000))
			done <- err
		}()
	}
	eventually(t, func() bool { return len(done) == cap(done) }, "all calls return")
	for range cap(done) {
		require.ErrorIs(t, <-done, context.DeadlineExceeded)
	}
	require.Zero(t, c.InFlight())
}

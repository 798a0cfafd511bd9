package wire_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holon/transport/runtime/peers/wire"
	"holon/transport/runtime/testkit/testenv"
)

// TestEveryMessageArrivesAsItWasSent sends messages of many sizes concurrently.
func TestEveryMessageArrivesAsItWasSent(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	// The request begins with the size of the reply. The reply begins with the request's hash.
	h := start(t, func(_ context.Context, r *wire.Request, reply *bytes.Buffer) error {
		sum := sha256.Sum256(r.Body)
		reply.Write(pattern(sum[:], int(binary.BigEndian.Uint32(r.Body))))
		return nil
	})
	c, s := dial(t, h.addr)
	size := rapid.OneOf(
		rapid.IntRange(4, 2000),
		rapid.IntRange(wire.MaxPayload-200, wire.MaxPayload+200),
		rapid.IntRange(2*wire.MaxPayload-200, 2*wire.MaxPayload+200),
		rapid.IntRange(4, 10*wire.MaxPayload),
	)
	rapid.Check(t, func(rt *rapid.T) {
		n := rapid.IntRange(1, 8).Draw(rt, "calls")
		asked, keep := make([]int, n), make([]int, n)
		for i := range n {
			asked[i], keep[i] = size.Draw(rt, "asked"), size.Draw(rt, "wanted")
		}
		errs := make([]error, n)
		right := make([]bool, n)
		var all sync.WaitGroup
		for i := range n {
			all.Go(func() {
				body := pattern([]byte{byte(i)}, asked[i])
				binary.BigEndian.PutUint32(body, uint32(keep[i]))
				sum := sha256.Sum256(body)
				errs[i] = c.Call(t.Context(), &wire.Request{Method: "a.b", Body: body}, func(b []byte) error {
					right[i] = bytes.Equal(b, pattern(sum[:], keep[i]))
					return nil
				})
			})
		}
		all.Wait()
		for i := range n {
			require.NoError(rt, errs[i])
			require.True(rt, right[i])
		}
	})
	for _, size := range []int{wire.MaxMessage - 100, wire.MaxMessage} {
		body := pattern([]byte{1}, wire.MaxMessage-100)
		binary.BigEndian.PutUint32(body, uint32(size))
		reply, err := callMethod(t.Context(), c, "a.b", body)
		require.NoError(t, err)
		require.Len(t, reply, size)
	}
	eventually(t, func() bool { return h.Held() == 0 }, "all given back")
	require.Zero(t, s.sum(t, "holon_wire_refused_total")+h.sum(t, "holon_wire_refused_total"))
}

// pattern returns size distinctive bytes that begin with seed, or with a part of it.
func pattern(seed []byte, size int) []byte {
	var key [32]byte
	copy(key[:], seed)
	out := make([]byte, size)
	_, _ = rand.NewChaCha8(key).Read(out)
	copy(out, seed)
	return out
}

// TestLargeMessageDoesNotBlockSmallOnes sends a small message while two large ones are in progress. It counts the frames that precede
// the small one, and measures no time.
func TestLargeMessageDoesNotBlockSmallOnes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newPipeNetwork(t)
		accepted := make(chan net.Conn, 1)
		go func() { accepted <- n.acceptHandshake() }()
		c := n.dial()
		in := wire.NewReader(<-accepted)
		var callers sync.WaitGroup
		for range 2 {
			callers.Go(func() { _, _ = callMethod(t.Context(), c, "a.large", make([]byte, wire.MaxMessage/2)) })
		}
		for range 5 {
			k, _, _, err := in.Next()
			require.NoError(t, err)
			require.Equal(t, wire.KindChunk, k)
		}
		synctest.Wait()
		callers.Go(func() { _, _ = callMethod(t.Context(), c, "a.small", nil) })
		synctest.Wait()
		front := 0
		for k, size := wire.KindChunk, 0; k != wire.KindCall || size > 100; front++ {
			var payload []byte
			var err error
			k, _, payload, err = in.Next()
			require.NoError(t, err)
			size = len(payload)
		}
		require.LessOrEqual(t, front, 5, "of 66")
		require.NoError(t, c.Close())
		callers.Wait()
	})
}

// TestFourLargeMessagesAtOnce checks that a sender never has more than four chunked messages in progress.
func TestFourLargeMessagesAtOnce(t *testing.T) {
	t.Parallel()
	addr, accepted := rawListen(t)
	c, _ := dial(t, addr)
	r := accepted()
	var callers sync.WaitGroup
	for range 12 {
		callers.Go(func() { _, _ = callMethod(t.Context(), c, "a.large", make([]byte, 200<<10)) })
	}
	open, limit, ended := map[uint64]bool{}, 0, 0
	for ended < 12 {
		k, id, _, err := r.in.Next()
		require.NoError(t, err)
		if k == wire.KindChunk {
			open[id] = true
		} else {
			require.Equal(t, wire.KindCall, k)
			delete(open, id)
			ended++
			r.frame(wire.KindReply, id, nil)
		}
		limit = max(limit, len(open))
	}
	callers.Wait()
	require.LessOrEqual(t, limit, 4)
}

package grpcwire

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// FuzzCounter checks that the count does not depend on the pieces in which a body arrives.
func FuzzCounter(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x00\x00\x01\x00\x00\x00\x02ab\x00\x00\x00\x00\x01"), uint8(2))
	f.Add([]byte("\x00\x00\x00\x00\x01a\x00\xff\xff\xff\xffa"), uint8(0))
	f.Fuzz(func(t *testing.T, body []byte, pieceSize uint8) {
		var complete int
		var largest int64
		rest := body
		for len(rest) >= prefixSize {
			length := int64(binary.BigEndian.Uint32(rest[1:]))
			largest = max(largest, length)
			if length > int64(len(rest)-prefixSize) {
				break
			}
			rest = rest[prefixSize+length:]
			complete++
		}

		var c Counter
		for piece := range slices.Chunk(body, int(pieceSize)+1) {
			before := c.Complete
			n := c.ConsumeMessage(piece)
			require.True(t, n == len(piece) || c.AtBoundary())
			require.LessOrEqual(t, c.Complete, before+1)
			c.Consume(piece[n:])
		}
		require.Equal(t, complete, c.Complete)
		require.Equal(t, largest, c.Largest)
		require.Equal(t, len(rest) == 0, c.AtBoundary())
	})
}

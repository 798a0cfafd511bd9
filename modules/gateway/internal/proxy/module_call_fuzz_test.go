package proxy

import (
	"bytes"
	"encoding/binary"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
)

// FuzzModuleCall checks that a client gets exactly the whole messages of a response, however the handler's writes divide them.
func FuzzModuleCall(f *testing.F) {
	f.Add(append([]byte("\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01a"), connectStream.formatEnd(codes.NotFound, "no")...), byte(2))
	f.Add(append(grpcWeb.formatEnd(codes.Internal, "no"), 0, 0), byte(200))
	f.Fuzz(func(t *testing.T, body []byte, chunkSize byte) {
		rest := body
		for len(rest) >= messagePrefixSize && int64(len(rest)-messagePrefixSize) >= int64(binary.BigEndian.Uint32(rest[1:])) {
			rest = rest[messagePrefixSize+binary.BigEndian.Uint32(rest[1:]):]
		}
		for _, protocol := range []callProtocol{plainGRPC, grpcWeb, connectStream} {
			client := httptest.NewRecorder()
			call := &moduleCall{ResponseWriter: client, protocol: protocol}
			for chunk := range slices.Chunk(body, int(chunkSize)+1) {
				_, err := call.Write(chunk)
				require.NoError(t, err)
			}
			require.Equal(t, string(bytes.TrimSuffix(body, rest)), client.Body.String())
		}
	})
}

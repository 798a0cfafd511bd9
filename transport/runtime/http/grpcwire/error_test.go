package grpcwire

import (
	"encoding/base64"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/emptypb"
)

// TestConnectGoReadsErrors has connect-go's client read each code, in each of its protocols.
func TestConnectGoReadsErrors(t *testing.T) {
	t.Parallel()
	sent := make(chan Error, 1)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch e := <-sent; {
		case !IsCall(r):
			http.NotFound(w, r)
		case r.URL.Path == "/s/Begun":
			w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
			w.(http.Flusher).Flush()
			e.WriteEnd(w)
		default:
			e.Write(w, r)
		}
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()

	get := connect.WithClientOptions(connect.WithHTTPGet(), connect.WithIdempotency(connect.IdempotencyNoSideEffects))
	for name, protocol := range map[string]connect.ClientOption{"gRPC": connect.WithGRPC(), "gRPC-Web": connect.WithGRPCWeb(), "Connect": connect.WithProtoJSON(), "GET": get} {
		for _, method := range []string{"Unary", "Stream", "Begun"} {
			client := connect.NewClient[emptypb.Empty, emptypb.Empty](server.Client(), server.URL+"/s/"+method, protocol)
			for code := codes.Canceled; code <= codes.Unauthenticated; code++ {
				sent <- Error{Code: code, Message: "100% naïve\r\n", Metadata: http.Header{"Holon-Code": {"some_name"}}}
				got, ok := errors.AsType[*connect.Error](call(t, client, method == "Unary"))
				require.True(t, ok)
				require.Equal(t, connect.Code(code), got.Code(), "%s %s: %v", name, method, got)
				require.Equal(t, "100% naïve\r\n", got.Message(), "%s %s", name, method)
				require.Equal(t, "some_name", got.Meta().Get("Holon-Code"), "%s %s", name, method)
			}
		}
	}
}

func call(t *testing.T, client *connect.Client[emptypb.Empty, emptypb.Empty], unary bool) error {
	request := connect.NewRequest(new(emptypb.Empty))
	if unary {
		_, err := client.CallUnary(t.Context(), request)
		return err
	}
	stream, err := client.CallServerStream(t.Context(), request)
	require.NoError(t, err)
	defer stream.Close()
	require.False(t, stream.Receive())
	return stream.Err()
}

func TestErrorForGRPCWebInBase64(t *testing.T) {
	t.Parallel()
	r := httptest.NewRequest(http.MethodPost, "/s/M", nil)
	r.Header.Set("Content-Type", "application/grpc-web-text+proto")
	require.True(t, IsCall(r))
	w := httptest.NewRecorder()
	Error{Code: codes.NotFound, Message: "no"}.Write(w, r)
	body, err := base64.StdEncoding.DecodeString(w.Body.String())
	require.NoError(t, err)
	require.Equal(t, "\x80\x00\x00\x00\x22grpc-message: no\r\ngrpc-status: 5\r\n", string(body))
	require.Equal(t, "application/grpc-web-text+proto", w.Header().Get("Content-Type"))
}

// FuzzParseEnd checks that a last message gives the code that it was written with, and that any other bytes give a code of gRPC.
func FuzzParseEnd(f *testing.F) {
	f.Add("\r\ngrpc-status: 99", uint8(5))
	f.Add(`{"error":{"code":"code_99"}}`, uint8(16))
	f.Fuzz(func(t *testing.T, text string, number uint8) {
		want := max(Known(codes.Code(number)), codes.Canceled)
		for _, p := range []Protocol{GRPCWeb, ConnectStream} {
			got, isEnd := p.ParseEnd(Error{Code: want, Message: text}.lastMessage(p))
			require.True(t, isEnd)
			require.Equal(t, want, got)

			got, _ = p.ParseEnd([]byte(strings.Repeat("\xff", prefixSize) + text))
			require.Equal(t, Known(got), got)
		}
	})
}

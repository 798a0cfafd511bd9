package adapter

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"

	"holon/transport/status"
)

// endlessMessages is a request body of empty messages, each of which is five zeros.
type endlessMessages struct {
	read   atomic.Int64
	closed atomic.Bool
}

func (e *endlessMessages) Close() error {
	e.closed.Store(true)
	return nil
}

func (e *endlessMessages) Read(p []byte) (int, error) {
	if e.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	clear(p)
	e.read.Add(int64(len(p)))
	return len(p), nil
}

// callMethod passes a call to a grpc-go server that has only the given method. It returns the adapter's log.
func callMethod(t *testing.T, sent *original, body io.Reader, method func(grpc.ServerStream) error) string {
	var log bytes.Buffer
	a := New(Params{Log: slog.New(slog.NewTextHandler(&log, nil))})
	server := grpc.NewServer(grpc.WaitForHandlers(true), grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error { return method(s) }))
	require.NoError(t, a.Register("app", server, ""))
	a.Serve("app")
	sent.Proto = "HTTP/2.0"
	sent.IsCall = true
	r := httptest.NewRequestWithContext(context.WithValue(t.Context(), originalKey{}, sent), http.MethodPost, "/s/M", body)
	r.ProtoMajor = 2
	r.Header.Set("Content-Type", "application/grpc")
	SetStreaming(r.Header)
	require.True(t, a.ServeLocal(httptest.NewRecorder(), r, "app"))
	server.Stop()
	return log.String()
}

func TestGRPCServerReadsOnlyAsFastAsItsMethod(t *testing.T) {
	const oneRead = 16 << 10
	for viaHostServer, window := range map[bool]int64{false: 0, true: sharedWindow} {
		synctest.Test(t, func(t *testing.T) {
			var source endlessMessages
			receive := make(chan int)
			var call sync.WaitGroup
			call.Go(func() {
				callMethod(t, &original{ViaHostServer: viaHostServer}, &source, func(s grpc.ServerStream) error {
					for messages := range receive {
						for range messages {
							if err := s.RecvMsg(new(emptypb.Empty)); err != nil {
								return err
							}
						}
					}
					return nil
				})
			})
			defer call.Wait()
			defer close(receive)
			synctest.Wait()
			require.Equal(t, window+oneRead, source.read.Load())

			receive <- 4 * oneRead / 5
			synctest.Wait()
			require.InDelta(t, window+5*oneRead, source.read.Load(), oneRead)
		})
	}
}

func TestCauseOfAMethodsInternalErrorIsLogged(t *testing.T) {
	t.Parallel()
	logOf := func(err error) string {
		return callMethod(t, new(original), strings.NewReader(""), func(grpc.ServerStream) error { return err })
	}
	require.Regexp(t, `level=ERROR msg="request failed" module=app method=/s/M err=".*the disk is gone"`, logOf(status.Wrap(errors.New("the disk is gone"))))
	require.Empty(t, logOf(status.New(status.NotFound, "", "no such order").WithCause(errors.New("no rows"))))
}

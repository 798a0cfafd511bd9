package adapter

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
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
	grpcstatus "google.golang.org/grpc/status"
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

// callMethod passes a call to a grpc-go server that has only the given method, and is hidden behind another handler. It returns the
// adapter's log.
func callMethod(t *testing.T, body io.Reader, method func(grpc.ServerStream) error) string {
	var log bytes.Buffer
	a := New(Params{Log: slog.New(slog.NewTextHandler(&log, nil))})
	server := grpc.NewServer(grpc.WaitForHandlers(true), grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error { return method(s) }))
	require.NoError(t, a.Register("app", http.HandlerFunc(server.ServeHTTP), ""))
	a.Serve("app")
	sent := &original{Proto: "HTTP/2.0", IsCall: true}
	r := httptest.NewRequestWithContext(context.WithValue(t.Context(), originalKey{}, sent), http.MethodPost, "/s/M", body)
	r.ProtoMajor = 2
	r.Header.Set("Content-Type", "application/grpc")
	SetStreaming(r.Header)
	require.True(t, a.ServeLocal(httptest.NewRecorder(), r, "app"))
	server.Stop()
	return log.String()
}

// Before its version 1.86, grpc-go read a request into memory as fast as it arrived.
func TestGRPCServerReadsOnlyAsFastAsItsMethod(t *testing.T) {
	const (
		window      = 32 << 10
		messageSize = 5
		messages    = 20_000
	)
	synctest.Test(t, func(t *testing.T) {
		var source endlessMessages
		receive := make(chan int)
		var call sync.WaitGroup
		call.Go(func() {
			callMethod(t, &source, func(s grpc.ServerStream) error {
				for count := range receive {
					for range count {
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
		require.LessOrEqual(t, source.read.Load(), int64(window))

		receive <- messages
		synctest.Wait()
		require.InDelta(t, messages*messageSize, source.read.Load(), window)
	})
}

func TestCauseOfAMethodsInternalErrorIsLogged(t *testing.T) {
	t.Parallel()
	logOf := func(err error) string {
		return callMethod(t, strings.NewReader(""), func(grpc.ServerStream) error { return err })
	}
	const logged = `^\S+ level=ERROR msg="request failed" module=app method=/s/M err=".*the disk is gone" error_id=\w+\n$`
	failure := status.Wrap(errors.New("the disk is gone"))
	require.Regexp(t, logged, logOf(failure))
	require.Regexp(t, logged, logOf(fmt.Errorf("save: %w", failure)))
	require.NotContains(t, grpcstatus.Convert(failure).Proto().String(), "disk", "the client does not get the cause")
	require.Regexp(t, logged, callMethod(t, strings.NewReader(""), func(s grpc.ServerStream) error {
		return cmp.Or(s.SendMsg(new(emptypb.Empty)), error(failure))
	}), "after a message")
	require.Empty(t, logOf(status.New(status.NotFound, "", "no such order").WithCause(errors.New("no rows"))))
}

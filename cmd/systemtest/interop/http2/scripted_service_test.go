package http2_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	grpcstatus "google.golang.org/grpc/status"

	"holon/transport/status"
)

const (
	// A long stream has 40 MiB, which is more than gateway.max_upload.
	longStreamMessages = 160
	longMessageSize    = 256 << 10
	// maxLead is how many messages a sender may be ahead of a receiver that waits. Plain grpc-go's window can grow to 16 MiB.
	maxLead = 100
)

// scriptedService does what the first message of a call says. It is served by grpc-go and by connect-go.
type scriptedService struct {
	// attempts holds the scripts that have failed once.
	attempts sync.Map
	// sent counts the messages that the sender of a long stream has passed to its library. Only one such stream may run at a time.
	sent atomic.Int64
	// waiting is notified by each call that runs the script "wait".
	waiting chan struct{}
}

func newScriptedService() *scriptedService {
	return &scriptedService{waiting: make(chan struct{}, 100)}
}

// serverCall is one call, in either library.
type serverCall struct {
	receive               func() (*testpb.Payload, error)
	send                  func(*testpb.Payload) error
	setHeader, setTrailer func(name, value string)
	sendHeader            func() error
	newError              func(code codes.Code, message string) error
}

func (s *scriptedService) run(ctx context.Context, script string, c serverCall) error {
	switch verb, argument, _ := strings.Cut(script, " "); verb {
	case "flaky":
		if _, failedBefore := s.attempts.LoadOrStore(script, true); !failedBefore {
			return c.newError(codes.Unavailable, "try again")
		}
		return c.send(payload("served"))
	case "fail":
		code, _ := strconv.Atoi(argument)
		c.setTrailer("why", "scripted")
		return c.newError(codes.Code(code), "100% naïve")
	case "fail-after-header":
		c.setHeader("early", "yes")
		return c.newError(codes.Unavailable, "too late for a retry")
	case "fail-after-message":
		return errors.Join(c.send(payload("one")), c.newError(codes.DataLoss, "no second"))
	case "module-error":
		return status.New(status.NotFound, "no_such_order", "there is no order 7").WithCause(errors.New("a secret"))
	case "wait":
		if err := c.sendHeader(); err != nil {
			return err
		}
		s.waiting <- struct{}{}
		<-ctx.Done()
		return ctx.Err()
	case "upload":
		return s.receiveSlowly(c)
	case "download":
		return s.sendLongStream(c.send)
	default:
		return c.send(payload(script))
	}
}

// receiveSlowly lets the client send as much as it can, and only then receives the long stream.
func (s *scriptedService) receiveSlowly(c serverCall) error {
	isHeldBack := s.awaitStall() < maxLead
	size := 0
	for {
		message, err := c.receive()
		if errors.Is(err, io.EOF) {
			return c.send(payload(fmt.Sprintf("%d bytes, held back: %v", size, isHeldBack)))
		}
		if err != nil {
			return err
		}
		size += len(message.Body)
	}
}

func (s *scriptedService) sendLongStream(send func(*testpb.Payload) error) error {
	message := &testpb.Payload{Body: make([]byte, longMessageSize)}
	for range longStreamMessages {
		if err := send(message); err != nil {
			return err
		}
		s.sent.Add(1)
	}
	return nil
}

// awaitStall returns how many messages of a long stream were sent when their sender stopped. A busy machine can only make it return early.
func (s *scriptedService) awaitStall() int64 {
	for last := int64(-1); ; <-time.After(100 * time.Millisecond) {
		now := s.sent.Load()
		if now == last {
			return now
		}
		last = now
	}
}

// grpcServer returns a grpc-go server for the service. Its generated code would need other message types.
func (s *scriptedService) grpcServer(options ...grpc.ServerOption) *grpc.Server {
	stream := func(_ any, stream grpc.ServerStream) error {
		c := newGRPCCall(stream.Context())
		c.send = func(m *testpb.Payload) error { return stream.SendMsg(m) }
		c.receive = func() (*testpb.Payload, error) {
			m := new(testpb.Payload)
			return m, stream.RecvMsg(m)
		}
		first, err := c.receive()
		if err != nil {
			return err
		}
		return s.run(stream.Context(), string(first.Body), c)
	}
	unary := func(_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (reply any, err error) {
		request := new(testpb.Payload)
		if err := decode(request); err != nil {
			return nil, err
		}
		c := newGRPCCall(ctx)
		c.send = func(m *testpb.Payload) error {
			reply = m
			return nil
		}
		err = s.run(ctx, string(request.Body), c)
		return reply, err
	}
	server := grpc.NewServer(options...)
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: "grpc.testing.TestService",
		Methods:     []grpc.MethodDesc{{MethodName: "UnaryCall", Handler: unary}},
		Streams:     []grpc.StreamDesc{{StreamName: "FullDuplexCall", Handler: stream, ClientStreams: true, ServerStreams: true}},
	}, nil)
	return server
}

func newGRPCCall(ctx context.Context) serverCall {
	return serverCall{
		setHeader:  func(name, value string) { _ = grpc.SetHeader(ctx, metadata.Pairs(name, value)) },
		setTrailer: func(name, value string) { _ = grpc.SetTrailer(ctx, metadata.Pairs(name, value)) },
		sendHeader: func() error { return grpc.SendHeader(ctx, nil) },
		newError:   grpcstatus.Error,
	}
}

// connectHandler returns connect-go's handlers for the service.
func (s *scriptedService) connectHandler() http.Handler {
	newError := func(code codes.Code, message string) error {
		return connect.NewError(connect.Code(code), errors.New(message))
	}
	unary := func(ctx context.Context, request *testpb.Payload) (reply *testpb.Payload, err error) {
		info, _ := connect.CallInfoForHandlerContext(ctx)
		c := serverCall{setHeader: info.ResponseHeader().Set, setTrailer: info.ResponseTrailer().Set, newError: newError}
		c.send = func(m *testpb.Payload) error {
			reply = m
			return nil
		}
		err = s.run(ctx, string(request.Body), c)
		return reply, err
	}
	stream := func(ctx context.Context, stream *connect.BidiStream[testpb.Payload, testpb.Payload]) error {
		first, err := stream.Receive()
		if err != nil {
			return err
		}
		return s.run(ctx, string(first.Body), serverCall{receive: stream.Receive, send: stream.Send, newError: newError,
			setHeader: stream.ResponseHeader().Set, setTrailer: stream.ResponseTrailer().Set, sendHeader: func() error { return stream.Send(nil) }})
	}
	uncompressed := connect.WithCompressMinBytes(2 * longMessageSize) // a compressed long stream would fit in any buffer
	mux := http.NewServeMux()
	mux.Handle(testService+"UnaryCall", connect.NewUnaryHandlerSimple(testService+"UnaryCall", unary))
	mux.Handle(testService+"FullDuplexCall", connect.NewBidiStreamHandler(testService+"FullDuplexCall", stream, uncompressed))
	return mux
}

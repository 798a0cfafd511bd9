package proxy_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/metadata"
	rpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
	"holon/modules/gateway/runtime/gatewaystatus"
	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// grpcService is a gRPC server whose methods are named for what they do.
type grpcService struct {
	*grpc.Server
	addr string
	// waiting and canceled are notified for each call of Hang.
	waiting, canceled chan struct{}
}

func listenLocal(t testing.TB) net.Listener {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	return ln
}

func newGRPCService(t testing.TB, options ...grpc.ServerOption) *grpcService {
	t.Helper()
	ln := listenLocal(t)
	s := &grpcService{addr: ln.Addr().String(), waiting: make(chan struct{}, 100), canceled: make(chan struct{}, 100)}
	s.Server = grpc.NewServer(append(options, grpc.UnknownServiceHandler(s.serve), grpc.WaitForHandlers(true))...)
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(ln) })
	t.Cleanup(func() { s.Stop(); serving.Wait() })
	return s
}

func (s *grpcService) serve(_ any, stream grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(stream)
	ctx, in := stream.Context(), new(wrapperspb.StringValue)
	switch name := method[strings.LastIndex(method, "/")+1:]; name {
	case "Fail", "FailLate":
		_ = stream.RecvMsg(in)
		if name == "FailLate" {
			_ = stream.SendHeader(nil)
		}
		code, _ := strconv.Atoi(in.GetValue())
		return rpcstatus.Error(codes.Code(code), "100% naïve")
	case "Hang":
		s.waiting <- struct{}{}
		<-ctx.Done()
		s.canceled <- struct{}{}
		return ctx.Err()
	case "Watch":
		_ = stream.SendMsg(in)
		<-ctx.Done()
		return ctx.Err()
	case "Flood":
		for big := wrapperspb.String(strings.Repeat("x", 100_000)); stream.SendMsg(big) == nil; {
		}
		return ctx.Err()
	case "Deadline":
		deadline, _ := ctx.Deadline()
		return stream.SendMsg(wrapperspb.String(time.Until(deadline).String()))
	case "Greet":
		_ = stream.SendMsg(wrapperspb.String("hello"))
	}
	md, _ := metadata.FromIncomingContext(ctx)
	stream.SetTrailer(metadata.MD{"a_b.c": md["a_b.c"], "raw-bin": md["raw-bin"], "who": md["x-holon-subject"], "came": {md["via"][0][:3]}, "x-holon-subject": {"forged"}})
	for stream.RecvMsg(in) == nil {
		if err := stream.SendMsg(in); err != nil {
			return err
		}
	}
	return nil
}

func grpcRoute(name string, addrs ...string) routes.Route {
	r := to(name, "/"+name+"/{rest...}")
	r.GRPC = true
	for _, addr := range addrs {
		r.Upstreams = append(r.Upstreams, routes.Upstream{URL: "h2c://" + addr})
	}
	return r
}

type grpcClient struct {
	*grpc.ClientConn
	t testing.TB
}

func (f *front) grpc() grpcClient {
	f.t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+f.addr, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = conn.Close() })
	return grpcClient{conn, f.t}
}

func (c grpcClient) call(ctx context.Context, method, text string, options ...grpc.CallOption) (string, error) {
	out := new(wrapperspb.StringValue)
	err := c.Invoke(ctx, method, wrapperspb.String(text), out, options...)
	return out.GetValue(), err
}

func (c grpcClient) stream(ctx context.Context, method string) grpc.ClientStream {
	c.t.Helper()
	s, err := c.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	require.NoError(c.t, err)
	return s
}

// sentDeadline makes a gRPC client send a deadline without canceling the call when it passes, so that the gateway always ends the call.
// On a busy machine, a request may arrive so late that the client's own timer would look like an ordinary cancellation.
type sentDeadline struct {
	context.Context
	at time.Time
}

func (d sentDeadline) Deadline() (time.Time, bool) { return d.at, true }

// endOf reads a stream to its end.
func endOf(s grpc.ClientStream) (err error) {
	for err == nil {
		err = s.RecvMsg(new(wrapperspb.StringValue))
	}
	return err
}

func requireStatus(t *testing.T, err error, code codes.Code, message string) {
	t.Helper()
	require.Equal(t, code, rpcstatus.Code(err), "%v", err)
	require.Contains(t, rpcstatus.Convert(err).Message(), message)
}

// idleInstance returns the first instance of a route once no call is in flight: a client has its status a moment before.
func (f *front) idleInstance(route string) (in gatewaystatus.Instance) {
	f.t.Helper()
	require.Eventually(f.t, func() bool {
		for _, s := range f.router.Services() {
			if s.Route == route {
				in = s.Instances[0]
			}
		}
		return in.InFlight == 0
	}, time.Minute, time.Millisecond)
	return in
}

func TestGRPCCallsPass(t *testing.T) {
	t.Parallel()
	s := newGRPCService(t)
	c := newFront(t, with(grpcRoute("s", s.addr), func(r *routes.Route) { r.Auth, r.MaxBody = routes.AuthAny, 10 })).grpc()
	ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer ada", "a_b.c", "d", "raw-bin", "\x00\xff", "x-holon-subject", "root")

	for _, size := range []int{0, 502, 503, 504, 505, 65527, 2 << 20} {
		var trailer metadata.MD
		text := strings.Repeat("abcdefg", size/7+1)[:size]
		got, err := c.call(ctx, "/s/Echo", text, grpc.Trailer(&trailer))
		require.NoError(t, err)
		require.Equal(t, text, got, "%d bytes", size)
		require.Equal(t, metadata.MD{"a_b.c": {"d"}, "raw-bin": {"\x00\xff"}, "who": {"u1"}, "came": {"2 s"}}, trailer)
	}
	got, err := c.call(ctx, "/s/Echo", "packed", grpc.UseCompressor(gzip.Name))
	require.NoError(t, err)
	require.Equal(t, "packed", got)

	stream, in := c.stream(ctx, "/s/Greet"), new(wrapperspb.StringValue)
	require.NoError(t, stream.RecvMsg(in), "the service speaks first")
	for i := range 300 {
		require.NoError(t, stream.SendMsg(wrapperspb.String(strconv.Itoa(i))))
		require.NoError(t, stream.RecvMsg(in))
		require.Equal(t, strconv.Itoa(i), in.GetValue())
	}
	require.NoError(t, stream.CloseSend())
	require.Equal(t, io.EOF, endOf(stream))

	stream = c.stream(ctx, "/s/Fail")
	require.NoError(t, stream.SendMsg(wrapperspb.String("5")))
	requireStatus(t, endOf(stream), codes.NotFound, "100% naïve")
	header, _ := stream.Header()
	require.Nil(t, header, "a response of trailers only stays one, also while the request is open")

	limited, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	got, err = c.call(limited, "/s/Deadline", "")
	require.NoError(t, err)
	left, _ := time.ParseDuration(got)
	require.InDelta(t, time.Hour, left, float64(time.Minute))

	stream = c.stream(limited, "/s/Hang")
	<-s.waiting
	cancel()
	<-s.canceled
	requireStatus(t, endOf(stream), codes.Canceled, "")

	stream = c.stream(ctx, "/s/Greet")
	require.NoError(t, stream.RecvMsg(in))
	s.Stop()
	requireStatus(t, endOf(stream), codes.Unavailable, "broke during the call")
}

func TestGRPCByTLS(t *testing.T) {
	t.Parallel()
	old := httptest.NewTLSServer(http.NotFoundHandler())
	defer old.Close()
	s := newGRPCService(t, grpc.Creds(credentials.NewTLS(&tls.Config{Certificates: old.TLS.Certificates, MinVersion: tls.VersionTLS12})))
	route := with(grpcRoute("s"), func(r *routes.Route) { r.Upstreams = []routes.Upstream{{URL: "https://" + s.addr}} })
	roots := x509.NewCertPool()
	roots.AddCert(old.Certificate())
	_, err := newFrontWith(t, func(p *proxy.Params) { p.Roots = roots }, route).grpc().call(t.Context(), "/s/Echo", "")
	require.NoError(t, err)
	_, err = newFrontWith(t, func(p *proxy.Params) { p.Roots = x509.NewCertPool() }, route).grpc().call(t.Context(), "/s/Echo", "")
	requireStatus(t, err, codes.Unavailable, "unknown authority")
}

// refusingAdmission rejects the calls of two routes, and reports the status with which other calls release their slots.
type refusingAdmission struct {
	admitAll
	left chan int
}

func (refusingAdmission) AdmitProxied(_ http.Header, _ *http.Request, c *routes.CompiledRoute, _ contract.Principal) error {
	if c.Name == "limited" {
		return status.New(status.Exhausted, "rate_limited", "too many")
	}
	return nil
}

func (g refusingAdmission) EnterProxied(_ context.Context, _ *http.Request, c *routes.CompiledRoute, _ contract.Principal) (func(int), error) {
	if c.Name == "crowded" {
		return nil, status.New(status.Unavailable, "crowded", "overloaded")
	}
	return func(httpStatus int) { g.left <- httpStatus }, nil
}

func newH2CServer(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewUnstartedServer(h)
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

func TestGRPCRefusals(t *testing.T) {
	t.Parallel()
	s, own, old := newGRPCService(t, grpc.MaxHeaderListSize(8<<10)), newGRPCService(t), newUpstream(t, echo)
	odd := newH2CServer(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/odd/Missing":
			http.NotFound(w, r)
		case "/odd/Page":
			_, _ = io.WriteString(w, "<html>")
		case "/odd/Abort":
			panic(http.ErrAbortHandler)
		default:
			w.Header().Set("Content-Type", "application/grpc")
		}
	})
	f := newFrontWith(t, func(p *proxy.Params) {
		p.Admission = refusingAdmission{left: make(chan int, 100)}
		p.Control = func(_, address string, _ syscall.RawConn) error {
			if address == own.addr {
				return errors.New("own")
			}
			return nil
		}
	}, grpcRoute("s", s.addr), grpcRoute("limited", s.addr), grpcRoute("crowded", s.addr), grpcRoute("own", own.addr), grpcRoute("odd", odd),
		grpcRoute("old", old.Listener.Addr().String()), to("plain", "/plain/{rest...}", old),
		with(grpcRoute("leased"), func(r *routes.Route) { r.Service = "nobody" }),
		with(grpcRoute("admin", s.addr), func(r *routes.Route) { r.Auth, r.Roles = routes.AuthAny, []string{"admin"} }))
	c := f.grpc()
	for _, row := range []struct {
		method  string
		md      []string
		code    codes.Code
		message string
	}{
		{"/none/M", nil, codes.Unimplemented, "no route for /none/M"},
		{"/users/1", nil, codes.Unimplemented, "grpc: true"},
		{"/plain/M", nil, codes.Unimplemented, "set grpc: true for the route"},
		{"/admin/M", nil, codes.Unauthenticated, "token"},
		{"/admin/M", []string{"authorization", "Bearer bob"}, codes.PermissionDenied, "roles admin"},
		{"/limited/M", nil, codes.ResourceExhausted, "too many"},
		{"/crowded/M", nil, codes.Unavailable, "overloaded"},
		{"/leased/M", nil, codes.Unavailable, "no instance"},
		{"/own/M", nil, codes.Unavailable, "a port of this holon node"},
		{"/old/M", nil, codes.Unavailable, "does not speak HTTP/2"},
		{"/s/M", []string{"big", strings.Repeat("x", 33<<10)}, codes.ResourceExhausted, "headers are over"},
		{"/s/M", []string{"big", strings.Repeat("x", 9<<10)}, codes.ResourceExhausted, "than service s accepts"},
		{"/s/a%2fb", nil, codes.Internal, "%2f"},
		{"/odd/Missing", nil, codes.Unimplemented, "HTTP status 404"},
		{"/odd/Page", nil, codes.Unavailable, "text/html"},
		{"/odd/Abort", nil, codes.Internal, "INTERNAL_ERROR"},
		{"/odd/Empty", nil, codes.Internal, "without a grpc-status"},
	} {
		_, err := c.call(metadata.AppendToOutgoingContext(t.Context(), row.md...), row.method, "")
		requireStatus(t, err, row.code, row.message)
	}
	require.Zero(t, f.idleInstance("s").Failures, "what a client does wrong is not held against the instance")
	var trailer metadata.MD
	_, _ = c.call(t.Context(), "/limited/M", "", grpc.Trailer(&trailer))
	require.Equal(t, []string{"1000"}, trailer["grpc-retry-pushback-ms"])
	require.Equal(t, []string{"rate_limited"}, trailer["holon-code"])

	require.Equal(t, "grpc_only", f.request("GET", "/s/M", "").problem())
	require.Contains(t, f.request("POST", "/s/M", "x", "Content-Type", "application/grpc").body, "came by HTTP/1.1")
	require.Equal(t, "x", f.request("POST", "/plain/M", "x", "Content-Type", "application/grpc-web").body)

	// A client that does not keep its own deadline.
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	for timeout, code := range map[string]string{"20m": "4", "1 hour": "13"} {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+f.addr+"/s/Hang", nil)
		r.Header = http.Header{"Content-Type": {"application/grpc+proto"}, "Grpc-Timeout": {timeout}}
		resp, err := transport.RoundTrip(r)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, code, resp.Header.Get("Grpc-Status"), timeout)
	}
}

func TestGRPCFailuresAreSeen(t *testing.T) {
	t.Parallel()
	s, g := newGRPCService(t), refusingAdmission{left: make(chan int, 100)}
	f := newFrontWith(t, func(p *proxy.Params) { p.Admission = g }, grpcRoute("s", s.addr),
		with(grpcRoute("quick", s.addr), func(r *routes.Route) { r.Timeout = 10 * time.Millisecond }))
	c := f.grpc()
	for _, method := range []string{"/s/Fail", "/s/FailLate"} {
		for i, code := range []codes.Code{codes.Unknown, codes.Internal, codes.Unavailable, codes.DataLoss, codes.DeadlineExceeded} {
			_, err := c.call(t.Context(), method, strconv.Itoa(int(code)))
			requireStatus(t, err, code, "naïve")
			require.Equal(t, i+1, f.idleInstance("s").Failures, code)
			require.Zero(t, <-g.left, "a method that may stream holds no place")
		}
		_, _ = c.call(t.Context(), method, strconv.Itoa(int(codes.NotFound)))
		require.Zero(t, f.idleInstance("s").Failures)
		<-g.left
	}
	require.Eventually(t, func() bool { return f.api.Counts()[0].Errors == 10 && len(f.recorder.List(httpapi.Filter{})) == 10 }, time.Minute, time.Millisecond)
	last := f.recorder.List(httpapi.Filter{Limit: 1})[0]
	require.Equal(t, "504 deadline_exceeded", fmt.Sprint(last.Status, " ", last.Code))

	for route, failures := range map[string]int{"s": 0, "quick": 1} {
		_, err := c.call(sentDeadline{t.Context(), time.Now().Add(500 * time.Millisecond)}, "/"+route+"/Hang", "")
		requireStatus(t, err, codes.DeadlineExceeded, "")
		require.Equal(t, failures, f.idleInstance(route).Failures, "a deadline counts only if it is longer than the timeout of route %s", route)
		<-g.left
	}

	for _, want := range []int{0, http.StatusOK} {
		_, err := c.call(t.Context(), "/s/Echo", "")
		require.NoError(t, err)
		require.Equal(t, want, <-g.left, "the first call shows that the method is unary")
		f.idleInstance("s")
	}
}

func TestGRPCDeadlineCountsOnlyIfTheServiceOwesAMessage(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := newGRPCService(t)
	f := newCanaryFront(t, nil, with(canaryRoute("http://"+s.addr), func(r *routes.Route) { r.GRPC, r.Weights = true, nil }))
	c := f.grpc()
	_, err := c.call(t.Context(), "/s/Echo", "")
	require.NoError(t, err)

	ctx := sentDeadline{t.Context(), time.Now().Add(time.Second)}
	sending, answered, owed := c.stream(ctx, "/s/Hang"), c.stream(ctx, "/s/Watch"), c.stream(ctx, "/s/Hang")
	require.NoError(t, errors.Join(answered.CloseSend(), owed.CloseSend()))
	short, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	_, err = c.call(short, "/s/Hang", "")
	for _, err := range []error{err, endOf(sending), endOf(answered), endOf(owed)} {
		requireStatus(t, err, codes.DeadlineExceeded, "")
	}
	distant, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	_, err = c.call(distant, "/s/Fail", strconv.Itoa(int(codes.DeadlineExceeded)))
	requireStatus(t, err, codes.DeadlineExceeded, "naïve")
	f.idleInstance("api")
	require.Eventually(t, func() bool { return f.version("api", "1.0.0").Failures >= 2 }, time.Minute, time.Millisecond)
	require.EqualValues(t, 2, f.version("api", "1.0.0").Failures, "the call that was owed a message, and the service's own timeout")
}

// freezer holds back what a server writes while it is locked, as if its process were stopped.
type freezer struct {
	net.Listener
	sync.RWMutex
}

type freezerConn struct {
	net.Conn
	of *freezer
}

func (f *freezer) Accept() (net.Conn, error) {
	c, err := f.Listener.Accept()
	return freezerConn{c, f}, err
}

func (c freezerConn) Write(p []byte) (int, error) {
	c.of.RLock()
	defer c.of.RUnlock()
	return c.Conn.Write(p)
}

func TestGRPCFrozenInstanceIsChosenLast(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s, ln := newGRPCService(t), &freezer{Listener: listenLocal(t)}
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(ln) })
	t.Cleanup(func() { s.Stop(); serving.Wait() })
	f := newFront(t, grpcRoute("s", ln.Addr().String()))
	c := f.grpc()
	_, err := c.call(t.Context(), "/s/Echo", "")
	require.NoError(t, err)
	away := func() bool { return f.router.Services()[0].Instances[0].Away }
	require.Eventually(t, func() bool { return !away() }, time.Minute, time.Millisecond)

	ln.Lock()
	thaw := sync.OnceFunc(ln.Unlock)
	defer thaw()
	called := make(chan error, 1)
	go func() {
		_, err := c.call(t.Context(), "/s/Echo", "")
		called <- err
	}()
	require.Eventually(t, away, time.Minute, 10*time.Millisecond)
	thaw()
	require.NoError(t, <-called, "a pause ends no call")
	require.Eventually(t, func() bool { return !away() }, time.Minute, time.Millisecond)
}

// refusingServer speaks HTTP/2 by hand: it has refuse answer the first call that has sent its message, and echoes the others.
func refusingServer(t *testing.T, refuse func(*http2.Framer, uint32)) string {
	t.Helper()
	ln := listenLocal(t)
	var refused atomic.Bool
	var serving sync.WaitGroup
	serve := func(conn net.Conn) {
		defer func() { _ = conn.Close() }()
		_, _ = io.CopyN(io.Discard, conn, int64(len(http2.ClientPreface)))
		framer := http2.NewFramer(conn, conn)
		_ = framer.WriteSettings()
		headers := func(id uint32, end bool, fields ...hpack.HeaderField) {
			var block strings.Builder
			for _, field := range fields {
				_ = hpack.NewEncoder(&block).WriteField(field)
			}
			_ = framer.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: []byte(block.String()), EndHeaders: true, EndStream: end})
		}
		for frame, err := framer.ReadFrame(); err == nil; frame, err = framer.ReadFrame() {
			data, ok := frame.(*http2.DataFrame)
			switch {
			case !ok || len(data.Data()) < 5 || int(binary.BigEndian.Uint32(data.Data()[1:])) != len(data.Data())-5:
			case refused.CompareAndSwap(false, true):
				refuse(framer, data.StreamID)
			default:
				headers(data.StreamID, false, hpack.HeaderField{Name: ":status", Value: "200"}, hpack.HeaderField{Name: "content-type", Value: "application/grpc"})
				_ = framer.WriteData(data.StreamID, false, data.Data())
				headers(data.StreamID, true, hpack.HeaderField{Name: "grpc-status", Value: "0"})
			}
		}
	}
	serving.Go(func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			serving.Go(func() { serve(conn) })
		}
	})
	t.Cleanup(func() { _ = ln.Close(); serving.Wait() })
	return ln.Addr().String()
}

func TestGRPCCallThatWasNotProcessedIsSentAgain(t *testing.T) {
	t.Parallel()
	reset := func(code http2.ErrCode) func(*http2.Framer, uint32) {
		return func(f *http2.Framer, id uint32) { _ = f.WriteRSTStream(id, code) }
	}
	c := newFront(t, grpcRoute("refused", refusingServer(t, reset(http2.ErrCodeRefusedStream))),
		grpcRoute("goaway", refusingServer(t, func(f *http2.Framer, _ uint32) { _ = f.WriteGoAway(0, http2.ErrCodeNo, nil) })),
		grpcRoute("canceled", refusingServer(t, reset(http2.ErrCodeCancel)))).grpc()
	for _, method := range []string{"/refused/M", "/goaway/M"} {
		stream, in := c.stream(t.Context(), method), new(wrapperspb.StringValue) // its request stays open
		require.NoError(t, stream.SendMsg(wrapperspb.String("again")))
		require.NoError(t, stream.RecvMsg(in), method)
		require.Equal(t, "again", in.GetValue())
		require.Equal(t, io.EOF, endOf(stream))
	}
	_, err := c.call(t.Context(), "/canceled/M", "once")
	requireStatus(t, err, codes.Canceled, "service canceled canceled the call")
}

func TestGRPCInstanceStopsUnderLoad(t *testing.T) {
	t.Parallel()
	a, b := newGRPCService(t), newGRPCService(t, grpc.MaxConcurrentStreams(2))
	c := newFront(t, grpcRoute("s", a.addr, b.addr)).grpc()
	failures := make(chan error, 8)
	for worker := range cap(failures) {
		go func() {
			var err error
			for i := 0; i < 60 && err == nil; i++ {
				if worker == 0 && i == 20 {
					a.GracefulStop()
				}
				_, err = c.call(t.Context(), "/s/Echo", "x")
			}
			failures <- err
		}()
	}
	for range cap(failures) {
		require.NoError(t, <-failures)
	}
}

func TestGRPCRetryOnAnotherInstance(t *testing.T) {
	t.Parallel()
	down := newH2CServer(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Grpc-Status", "14") })
	f := newFront(t, with(grpcRoute("s", down, newGRPCService(t).addr), func(r *routes.Route) { r.Retry.Methods = []string{http.MethodPost} }))
	for c := f.grpc(); f.router.Services()[0].Retried == 0; {
		got, err := c.call(t.Context(), "/s/Echo", "x")
		require.NoError(t, err)
		require.Equal(t, "x", got)
	}
}

// revocable accepts every token until it is revoked.
type revocable struct{ revoked atomic.Bool }

func (r *revocable) Authenticate(context.Context, string) (contract.Principal, error) {
	if r.revoked.Load() {
		return contract.Principal{}, status.New(status.Unauthenticated, "invalid_token", "revoked")
	}
	return contract.Principal{Subject: "u1"}, nil
}

func TestGRPCStreamsEnd(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s, auth := newGRPCService(t), new(revocable)
	route := with(grpcRoute("s", s.addr), func(r *routes.Route) { r.Auth, r.Timeout = routes.AuthAny, 10*time.Millisecond })
	staying := newFrontWith(t, func(p *proxy.Params) { p.Auth = auth }, route).grpc()
	route.Timeout = time.Hour
	stopping := newFront(t, route)
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer ada"), time.Minute)
	defer cancel()
	c := stopping.grpc()
	quiet, idle, slow, flood := staying.stream(ctx, "/s/Hang"), c.stream(ctx, "/s/Hang"), c.stream(ctx, "/s/Hang"), c.stream(ctx, "/s/Flood")
	require.NoError(t, errors.Join(quiet.CloseSend(), slow.CloseSend(), flood.CloseSend(), flood.RecvMsg(new(wrapperspb.StringValue))))
	for range 3 {
		<-s.waiting
	}
	duplex := c.stream(ctx, "/s/Greet")
	require.NoError(t, duplex.RecvMsg(new(wrapperspb.StringValue)))
	auth.revoked.Store(true)
	stopping.server.StartDrain()
	// The flood is read first, because the gateway cuts off a message that the client leaves unread for a second.
	requireStatus(t, endOf(flood), codes.Unavailable, "the gateway is stopping")
	requireStatus(t, endOf(idle), codes.Unavailable, "the gateway is stopping")
	requireStatus(t, endOf(duplex), codes.Unavailable, "the gateway is stopping")
	requireStatus(t, endOf(quiet), codes.Unauthenticated, "revoked")
	cancel()
	requireStatus(t, endOf(slow), codes.Canceled, "") // it may be unary, so the drain has left it alone
}

func BenchmarkGRPCUnary(b *testing.B) {
	c := newFront(b, grpcRoute("s", newGRPCService(b).addr)).grpc()
	b.ReportAllocs()
	b.SetParallelism(32)
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if _, err := c.call(b.Context(), "/s/Echo", "x"); err != nil {
				b.Error(err)
			}
		}
	})
}

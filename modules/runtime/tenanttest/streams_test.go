package tenanttest_test

import (
	"bufio"
	"context"
	"database/sql"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
	"holon/transport/web"
)

// liveSite is a program that sends the numbers of invoices through each kind of stream.
type liveSite struct {
	server *httptest.Server
	db     *sql.DB
	outbox *events.Outbox
	// member is the ID of the client's account, and token its access token.
	member, token string
	// removed holds the tenants that the client no longer belongs to.
	removed sync.Map
}

func startLiveSite(t *testing.T, mode modulestest.Mode) *liveSite {
	s := new(liveSite)
	billing := modules.New(contract.Contract{Module: "billing", Major: 1, Topics: []contract.AnyTopic{issued}},
		modules.Tenant(tenant), modules.Database(fstest.MapFS{}), fx.Populate(&s.db, &s.outbox),
		modules.Feed(issued), modules.Routes(addLiveRoute), modules.RouteMiddleware(s.requireTenant))
	plain := modules.New(contract.Contract{Module: "plain", Major: 1}, modules.Feed(issued), modules.Handler(modules.HTTP{
		Prefix: "/plain/", Streams: true, Upgrades: true, GRPC: []string{"plain.Live"}, Handler: newLiveHandler,
	}))
	all := modules.Middleware{Routes: []func(http.Handler) http.Handler{s.requireTenant}}.Wrap(plain)
	n := modulestest.Start(t, mode, append(all, gatewayfx.Module(), userfx.Module(), billing))
	s.member, s.token = n.SignUp(t, "ada@example.com")
	s.server = httptest.NewUnstartedServer(n.API)
	s.server.Config.Protocols = new(http.Protocols)
	s.server.Config.Protocols.SetHTTP1(true)
	s.server.Config.Protocols.SetUnencryptedHTTP2(true)
	s.server.Start()
	t.Cleanup(s.server.Close)
	return s
}

// requireTenant is the middleware of the guide.
func (s *liveSite) requireTenant(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id := r.Header.Get("X-Tenant")
		if _, isRemoved := s.removed.Load(id); isRemoved || contract.PrincipalOf(r.Context()).Subject != s.member {
			web.WriteProblem(w, r, status.New(status.PermissionDenied, "wrong_tenant", "X-Tenant must name one of your tenants"))
			return
		}
		ctx, _ := tenant.With(r.Context(), id) // the tests send valid IDs
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

func showNumber(i invoice) (any, bool) { return i.Number, true }

func addLiveRoute(a *web.API, feed *events.Feed[invoice]) {
	web.AddStream(a, web.Route{ID: "live", Method: http.MethodGet, Path: "/live"}, "text/event-stream",
		func(context.Context, *struct{}) (func(*web.Stream), error) {
			return func(s *web.Stream) { _ = feed.Serve(s, showNumber) }, nil
		})
}

func newLiveHandler(feed *events.Feed[invoice]) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/plain/events", func(w http.ResponseWriter, r *http.Request) {
		_ = feed.Serve(web.OpenStream(w, r, "text/event-stream"), showNumber)
	})
	mux.HandleFunc("/plain/socket", func(w http.ResponseWriter, r *http.Request) {
		invoices := feed.Follow(r.Context())
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		for i := range invoices {
			fmt.Fprintf(conn, "data: %q\n", i.Number)
		}
	})
	mux.Handle("/plain.Live/", grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
		invoices := feed.Follow(s.Context())
		_ = s.SendHeader(nil)
		for i := range invoices {
			_ = s.SendMsg(wrapperspb.String(i.Number))
		}
		return nil
	})))
	return mux
}

// liveStream returns the next number of a stream, or an error when the stream has ended.
type liveStream func() (string, error)

// openAll opens a stream of each kind. A read that still waits after a minute fails the test.
func (s *liveSite) openAll(t *testing.T, id string) map[string]liveStream {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return map[string]liveStream{
		"typed":   s.open(ctx, t, id, "/live"),
		"events":  s.open(ctx, t, id, "/plain/events"),
		"upgrade": s.open(ctx, t, id, "/plain/socket"),
		"gRPC":    s.call(ctx, t, id),
	}
}

func (s *liveSite) open(ctx context.Context, t *testing.T, id, path string) liveStream {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, s.server.URL+path, nil)
	require.NoError(t, err)
	r.Header.Set("X-Tenant", id)
	r.Header.Set("Authorization", "Bearer "+s.token)
	if path == "/plain/socket" {
		r.Header.Set("Connection", "Upgrade")
		r.Header.Set("Upgrade", "websocket")
	}
	response, err := s.server.Client().Do(r)
	require.NoError(t, err)
	context.AfterFunc(ctx, func() { _ = response.Body.Close() })
	require.Less(t, response.StatusCode, http.StatusMultipleChoices)
	lines := bufio.NewScanner(response.Body)
	return func() (string, error) {
		for lines.Scan() {
			if quoted, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				return strconv.Unquote(quoted)
			}
		}
		require.NoError(t, ctx.Err(), "%s is still open", path)
		return "", io.EOF
	}
}

func (s *liveSite) call(ctx context.Context, t *testing.T, id string) liveStream {
	conn, err := grpc.NewClient(s.server.Listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	ctx = metadata.AppendToOutgoingContext(ctx, "x-tenant", id, "authorization", "Bearer "+s.token)
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/plain.Live/Watch")
	require.NoError(t, err)
	require.NoError(t, stream.SendMsg(wrapperspb.String("")))
	_, err = stream.Header()
	require.NoError(t, err)
	return func() (string, error) {
		var number wrapperspb.StringValue
		err := stream.RecvMsg(&number)
		require.NotEqual(t, codes.DeadlineExceeded, grpcstatus.Code(err), "the call is still open")
		return number.GetValue(), err
	}
}

// issue publishes count events of a tenant in one transaction.
func (s *liveSite) issue(t *testing.T, id, number string, count int) {
	require.NoError(t, storage.Transact(as(t, id), s.db, func(ctx context.Context) error {
		for range count {
			if err := s.outbox.Publish(ctx, issued.Fact(invoice{Number: number})); err != nil {
				return err
			}
		}
		return nil
	}))
}

func requireNext(t *testing.T, streams map[string]liveStream, want string) {
	t.Helper()
	for kind, next := range streams {
		got, err := next()
		require.NoError(t, err, kind)
		require.Equal(t, want, got, kind)
	}
}

func inOneProcessAndSplit(t *testing.T, test func(*testing.T, *liveSite)) {
	for _, mode := range []modulestest.Mode{modulestest.InProcess, modulestest.Wire} {
		t.Run(mode.Name, func(t *testing.T) {
			t.Parallel()
			test(t, startLiveSite(t, mode))
		})
	}
}

func TestStreamsEndWithTheMembership(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	inOneProcessAndSplit(t, func(t *testing.T, s *liveSite) {
		kept := s.openAll(t, "b")
		lost := s.openAll(t, "a")
		s.issue(t, "a", "first", 1)
		requireNext(t, lost, "first")

		s.removed.Store("a", true)
		for kind, next := range lost {
			_, err := next()
			require.Error(t, err, kind)
			if kind == "gRPC" {
				require.Equal(t, codes.Unavailable, grpcstatus.Code(err), "the call must not appear complete")
			}
		}
		s.issue(t, "b", "second", 1)
		requireNext(t, kept, "second")
	})
}

func TestBurstClosesNoStreamOfAnotherTenant(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	inOneProcessAndSplit(t, func(t *testing.T, s *liveSite) {
		streams := s.openAll(t, "b")
		s.issue(t, "b", "before", 1)
		s.issue(t, "a", "import", 6000)
		s.issue(t, "b", "after", 1)
		requireNext(t, streams, "before")
		requireNext(t, streams, "after")
	})
}

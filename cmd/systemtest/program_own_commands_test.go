package systemtest

import (
	"context"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/propagation"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/fx"

	"holon/cmd"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/telemetry"
	"holon/cmd/internal/process/nodetest"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
	"holon/transport/web"
)

type phrase struct{ Text string }

var (
	shout   = contract.Method[phrase, phrase]{Name: "voice.shout", Callers: []contract.Caller{contract.Node}}
	whisper = contract.Method[phrase, phrase]{Name: "voice.whisper", Callers: []contract.Caller{contract.Gateway}}
)

type voiceClient struct {
	shout, whisper func(context.Context, phrase) (phrase, error)
}

// earlyTracer is made before any provider is set, as libraries do it.
var earlyTracer = otel.Tracer("blog")

// blogProgram returns a team's program that uses Go's global logger, metrics and tracer, and has its own commands.
func blogProgram() cmd.Program {
	if os.Getenv("BLOG_OWN_GLOBALS") != "" {
		slog.SetDefault(slog.New(slog.NewTextHandler(os.Stderr, nil)))
		otel.SetTextMapPropagator(propagation.Baggage{})
	}
	pages := modules.New(contract.Contract{Module: "pages", Major: 1}, modules.About("pages"),
		modules.Handler(modules.HTTP{Prefix: "/pages/", Access: web.Public, Handler: newBlogPages}))
	voices := modules.New(contract.Contract{Module: "voice", Major: 1, Methods: []contract.Described{shout, whisper}},
		fx.Invoke(func(trace.TracerProvider) {}),
		modules.Serve(func(l rpc.Link) voiceClient {
			return voiceClient{rpc.Bind(l, shout), rpc.Bind(l, whisper)}
		}, func() []rpc.Handler {
			louder := func(ctx context.Context, p phrase) (phrase, error) {
				if actor := contract.ActorOf(ctx); actor.Subject != contract.Operator {
					return p, fmt.Errorf("a command has the actor %v", actor)
				}
				if p.Text == "" {
					return p, status.New(status.Invalid, "no_text", "there is nothing to say").With(status.DetailHint, "give a word")
				}
				return phrase{strings.ToUpper(p.Text)}, nil
			}
			return []rpc.Handler{rpc.Handle(shout, louder), rpc.Handle(whisper, louder)}
		}))
	var name string
	var quiet bool
	say := func(ctx context.Context, in *cmd.Invocation) error {
		v, err := cmd.Client[voiceClient](in)
		if err != nil {
			return err
		}
		if quiet {
			v.shout = v.whisper
		}
		output, err := v.shout(ctx, phrase{in.Args[0]})
		if errors.Is(err, status.New(status.Invalid, "no_text", "")) {
			err = fmt.Errorf("say it: %w", err)
		}
		if err == nil {
			_, err = fmt.Fprintf(in.Stdout, "%s%s\r\n", name, output.Text)
		}
		return err
	}
	refuse := func(_ context.Context, in *cmd.Invocation) error { return in.UsageError("the blog's own") }
	return cmd.Program{Modules: []modules.Module{gatewayfx.Module(), pages, voices}, Commands: []cmd.Command{
		{Name: "voice say", Args: "TEXT", Help: "say it loudly\n\nEverybody hears it.", Run: say, Flags: func(f *flag.FlagSet) {
			f.StringVar(&name, "name", "", "who says it") // a node's setting has this flag too
			f.BoolVar(&quiet, "h", false, "hush")
		}},
		{Name: "top", Help: "the best articles", Run: refuse},
		{Name: "user ban", Args: "EMAIL... ", Run: refuse},
		{Name: "events count", Run: func(_ context.Context, in *cmd.Invocation) error {
			_, err := cmd.Client[fmt.Stringer](in)
			return err
		}},
	}}
}

// blogViews registers the blog's metrics in the default registry, which it may do only once.
var blogViews = sync.OnceValue(func() prometheus.Counter {
	promauto.NewCounter(prometheus.CounterOpts{Name: "holon_build_info"})
	return promauto.NewCounter(prometheus.CounterOpts{Name: "blog_views_total"})
})

func newBlogPages() http.Handler {
	if os.Getenv("BLOG_OWN_PROVIDER") != "" {
		otel.SetTracerProvider(sdk.NewTracerProvider(sdk.WithSampler(sdk.NeverSample())))
	}
	views := blogViews()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, span := earlyTracer.Start(r.Context(), "render")
		defer span.End()
		views.Inc()
		slog.InfoContext(ctx, "page viewed", "title", "holon run")
		slog.DebugContext(ctx, "page cached")
		log.Printf("fetched postgres://ada:hunter2@db/blog")
		otel.GetTextMapPropagator().Inject(ctx, propagation.HeaderCarrier(w.Header()))
		if r.URL.Query().Has("fatal") {
			log.Fatal("last words")
		}
	})
}

func blogBinary(t *testing.T) string {
	t.Helper()
	path, err := exec.LookPath("blog")
	require.NoError(t, err)
	return path
}

func startBlog(t *testing.T, env []string, args ...string) *process {
	t.Helper()
	return startProgram(t, nodetest.Program{Path: blogBinary(t), Env: env}, t.TempDir(), append(args, "--log-format", "json")...)
}

// TestGlobals checks that Go's global logger, metrics and tracer are connected to the node's, unless the program has set them itself.
func TestGlobals(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const traceID = "4bf92f3577b34da6a3ce929d0e0e4736"
	view := func(t *testing.T, node *process) (passedOn string) {
		return (&apiClient{t: t, url: node.URL}).expect(200, "GET", "/pages/", "", "Traceparent", "00-"+traceID+"-00f067aa0ba902b7-01").header.Get("Traceparent")
	}
	t.Run("connected", func(t *testing.T) {
		t.Parallel()
		c := startCollector(t)
		node := startBlog(t, []string{"OTEL_EXPORTER_OTLP_ENDPOINT=" + c.URL})
		view(t, node)
		node.RunCommand("restart", "pages")
		require.Contains(t, view(t, node), traceID)
		metrics := string((&apiClient{t: t, url: "http://" + node.Admin}).expect(200, "GET", "/metrics", "").body)
		require.Contains(t, metrics, "\nblog_views_total 2\n", "it outlives a run of the module")
		require.Contains(t, metrics, "\nholon_build_info{")
		require.Equal(t, 1, strings.Count(metrics, "\ngo_goroutines "))
		node.Stop()

		out := node.FinalOutput()
		require.Contains(t, out, `"level":"INFO","msg":"page viewed","title":"holon run","trace_id":"`+traceID)
		require.Contains(t, out, `"level":"INFO","msg":"fetched postgres://`)
		require.Contains(t, out, `"names_taken":["holon_build_info"]`)
		require.NotContains(t, out, "hunter2")
		require.NotContains(t, out, "page cached")
		spans := c.find(traceID)
		require.Contains(t, spans, "render")
		require.NotEqual(t, "00f067aa0ba902b7", hex.EncodeToString(spans["render"].ParentSpanId), "its parent is the request's span")
	})
	t.Run("without tracing, at the level warn", func(t *testing.T) {
		t.Parallel()
		node := startBlog(t, nil, "--log-level", "warn")
		require.Contains(t, view(t, node), traceID)
		_, err := (&apiClient{t: t, url: node.URL}).send("GET", "/pages/?fatal", "")
		require.Error(t, err)
		require.Equal(t, 1, node.Wait())
		node.AwaitOutput(`"level":"ERROR","msg":"last words"`)
		require.NotRegexp(t, "page viewed|fetched", node.FinalOutput())
	})
	t.Run("with keep_requests", func(t *testing.T) {
		t.Parallel()
		node := startBlog(t, nil, "--keep-requests", "5")
		require.Regexp(t, "-01$", view(t, node))
		awaitTimeline(t, node, traceID, "span render")
		own := startBlog(t, []string{"BLOG_OWN_PROVIDER=1"}, "--keep-requests", "5")
		require.Regexp(t, "-00$", view(t, own), "the provider that a constructor sets has started the span")
	})
	t.Run("set by the program", func(t *testing.T) {
		t.Parallel()
		node := startBlog(t, []string{"BLOG_OWN_GLOBALS=1"})
		require.Empty(t, view(t, node))
		node.Stop()
		node.AwaitOutput(`level=INFO msg="page viewed"`)
	})
}

// TestOwnCommands checks the calls, help, errors and audit log of a program's own commands, through a node that does not run the
// called module.
func TestOwnCommands(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	edge, path := startBlog(t, nil, "--modules", "gateway"), blogBinary(t)
	var at admin.NodeStatus
	edge.GetAdminJSON("/status", &at)
	startBinary(t, path, edge.Dir, "--name", "n2", "--modules", "voice", "--join", at.Addresses["gossip"])

	dir, here := t.TempDir(), []string{"--data-dir", edge.Dir, "--node", "n1"}
	for _, l := range []struct {
		code int
		args []string
		says string
	}{
		{0, append(here, "voice", "say", "hunter2", "--name", "holon run "), "holon run HUNTER2\r\n"},
		{1, append(here, "voice", "say", ""), "blog: say it: no_text: there is nothing to say\n  → give a word\n"},
		{1, append(here, "voice", "say", "-h", "psst"), "may not call voice.whisper\n  → commands call as node"},
		{1, []string{"voice", "say", "hi", "--admin", edge.Admin}, "need the token in the node's folder"},
		{1, []string{"voice", "say", "hi"}, "no node runs in ./holon-data\n  → start one with: blog run"},
		{64, []string{"voice", "say"}, "blog voice say needs the argument TEXT\n  → blog voice say --help"},
		{64, []string{"voice", "say", "a", "b"}, `unexpected argument "b"`},
		{64, []string{"voice", "sya"}, "did you mean say?"},
		{64, []string{"top"}, "blog: the blog's own\n  → blog top --help"},
		{64, []string{"user", "ban", "a", "b"}, "the blog's own"},
		{1, []string{"events", "count"}, "no module has a client that is a fmt.Stringer"},
		{0, []string{"events", "--help"}, "replay"},
		{0, []string{"__complete", "voice", "s"}, "say\tsay it loudly\n"},
		{0, []string{"describe"}, "pages"}, // which runs the constructors
		{0, []string{"config", "show", "--data-dir", "the holon demo"}, "the holon demo"},
		{78, []string{"run", "--cluster", "the holon demo"}, "not \"the holon demo\"\n  see: blog run --help"},
		{0, []string{"man", "man1"}, ""},
	} {
		c := exec.CommandContext(t.Context(), path, l.args...)
		c.Env, c.Dir = append(nodetest.CleanEnv(), "HOLON_CONFIG=none"), dir
		out, _ := c.CombinedOutput()
		require.Equal(t, l.code, c.ProcessState.ExitCode(), "%v: %s", l.args, out)
		require.Contains(t, string(out), l.says, l.args)
	}
	read := func(path ...string) string {
		raw, err := os.ReadFile(filepath.Join(path...))
		require.NoError(t, err)
		return string(raw)
	}
	require.Regexp(t, `(?s)blog voice say TEXT.*Everybody hears it.*who says it`, read(dir, "man1", "blog-voice-say.1"))
	require.Contains(t, read(dir, "man1", "blog-run.1"), `blog run \-m gateway`)
	audit := read(edge.Dir, admin.NodesDir, "n1", telemetry.AuditFile)
	require.Regexp(t, `(?s)command done[^\n]*"voice.shout".*command failed[^\n]*"no_text".*wrong token[^\n]*"call"`, audit)
	require.NotContains(t, audit, "hunter2")

	// The node repeats the checks of the command's client.
	node := admin.Client{AdminAddr: edge.Admin, Token: read(edge.Dir, admin.NodesDir, "n1", admin.TokenFile)}
	for method, reason := range map[string]string{"voice.whisper": "caller_not_allowed", "node.status": "no_such_method"} {
		_, err := node.CallMethod(t.Context(), method, []byte{0xa0})
		require.Equal(t, reason, status.From(err).Reason)
	}
	for request, code := range map[string]status.Code{"\xff": status.Malformed, strings.Repeat("x", admin.MaxCallBytes+1): status.TooLarge} {
		_, err := node.CallMethod(t.Context(), "voice.shout", []byte(request))
		require.Equal(t, code, status.CodeOf(err))
	}
}

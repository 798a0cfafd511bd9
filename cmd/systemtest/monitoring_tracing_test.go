package systemtest

import (
	"encoding/hex"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"holon/transport/runtime/testkit/testenv"
)

// spanCollector receives spans as an OpenTelemetry collector does.
type spanCollector struct {
	*httptest.Server

	mu      sync.Mutex
	spans   []*tracepb.Span
	service string
}

func startCollector(t *testing.T) *spanCollector {
	t.Helper()
	c := &spanCollector{}
	c.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		raw, err := io.ReadAll(r.Body)
		var sent collector.ExportTraceServiceRequest
		if err != nil || r.URL.Path != "/v1/traces" || proto.Unmarshal(raw, &sent) != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, resource := range sent.ResourceSpans {
			for _, a := range resource.Resource.Attributes {
				if a.Key == "service.name" {
					c.service = a.Value.GetStringValue()
				}
			}
			for _, scope := range resource.ScopeSpans {
				c.spans = append(c.spans, scope.Spans...)
			}
		}
	}))
	t.Cleanup(c.Close)
	return c
}

// find returns the spans of a trace by name.
func (c *spanCollector) find(trace string) map[string]*tracepb.Span {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := make(map[string]*tracepb.Span)
	for _, s := range c.spans {
		if hex.EncodeToString(s.TraceId) == trace {
			out[s.Name] = s
		}
	}
	return out
}

// TestTraces checks that a client's trace continues through the gateway and the call of order to the handler of its event.
func TestTraces(t *testing.T) {
	testenv.Concurrent(t)
	t.Parallel()
	c := startCollector(t)
	node := startWithEnv(t, []string{"OTEL_EXPORTER_OTLP_ENDPOINT=" + c.URL, "OTEL_SERVICE_NAME=shop"}, t.TempDir())
	ada := &apiClient{t: t, url: node.URL}
	ada.register("ada@example.com")
	const trace, parent = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
	ada.expect(201, "POST", "/orders", oneBookOrder, "Traceparent", "00-"+trace+"-"+parent+"-01")
	node.AwaitEventsDelivered()
	node.Stop() // flushes the remaining spans

	require.Equal(t, "shop", c.service)
	spans := c.find(trace)
	require.Contains(t, spans, "POST /orders")
	require.Contains(t, spans, "order.place")
	require.Contains(t, spans, "process user.orders")
	require.Equal(t, parent, hex.EncodeToString(spans["POST /orders"].ParentSpanId))
	require.Equal(t, tracepb.Span_SPAN_KIND_SERVER, spans["POST /orders"].Kind)
	require.Equal(t, spans["POST /orders"].SpanId, spans["order.place"].ParentSpanId)
	require.NotEmpty(t, spans["process user.orders"].ParentSpanId)
}

package adminapi

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"holon/cmd/internal/admin"
)

// ProbeHandler answers liveness and readiness probes and serves the metrics.
type ProbeHandler struct {
	node     string
	faults   func(context.Context) map[string]error
	gatherer prometheus.Gatherer
	// probes counts the answers of /readyz.
	probes *prometheus.CounterVec
}

// NewProbeHandler registers the metric of /readyz. Faults returns what keeps the node from being ready.
func NewProbeHandler(node string, faults func(context.Context) map[string]error, from prometheus.Gatherer, to prometheus.Registerer) (*ProbeHandler, error) {
	// A gauge would have to check the stores at each scrape, and so take the connections whose use the same scrape reports.
	probes := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "holon_readiness_checks_total", Help: "Answers of /readyz, by whether the node was ready (true, false).",
	}, []string{"ready"})
	probes.WithLabelValues("true")
	probes.WithLabelValues("false")
	return &ProbeHandler{node: node, faults: faults, gatherer: from, probes: probes}, to.Register(probes)
}

// Handler is what probes from other hosts may see.
func (h *ProbeHandler) Handler() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusOK, admin.LivenessReply{Status: "alive", Node: h.node})
	})
	mux.HandleFunc("GET /readyz", h.readyz)
	mux.Handle("GET /metrics", promhttp.HandlerFor(h.gatherer, promhttp.HandlerOpts{}))
	return mux
}

// CheckTimeout bounds how long readiness may take to find out.
const CheckTimeout = 2 * time.Second

func (h *ProbeHandler) readyz(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), CheckTimeout)
	defer cancel()
	faults := h.faults(ctx)
	h.probes.WithLabelValues(strconv.FormatBool(len(faults) == 0)).Inc()
	if len(faults) == 0 {
		writeJSON(w, http.StatusOK, admin.ReadinessReply{Status: "ready"})
		return
	}
	out := admin.ReadinessReply{Status: "not ready", Faults: make(map[string]string, len(faults))}
	for module, err := range faults {
		out.Faults[module] = err.Error()
	}
	writeJSON(w, http.StatusServiceUnavailable, out)
}

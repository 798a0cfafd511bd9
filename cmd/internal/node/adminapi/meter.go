package adminapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/meter"
	"holon/cmd/internal/program"
	"holon/modules/runtime/kernel"
	"holon/transport/runtime/http/routestats"
	"holon/transport/runtime/peers/wire"
	"holon/transport/status"
	"holon/transport/web"
)

// samplesPath is the admin route from which other nodes fetch a gateway's sampled requests, for `holon meter`.
const samplesPath = "/meter/samples"

// maxSamplesBytes limits the encoded samples, so that they fit in one message between nodes even as base64.
const maxSamplesBytes = wire.MaxMessage*3/4 - 1<<10

func (h *GatewayHandler) serveRequestSamples(w http.ResponseWriter, r *http.Request) {
	if h.API == nil {
		web.WriteProblem(w, r, errNoGateway)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(encodeSamples(h.API.Samples(), maxSamplesBytes)) // an error means that the client has disconnected
}

// encodeSamples encodes the sampled requests as JSON, and tries to stay within maxBytes. Each route gets an equal share of the bytes,
// and its older samples are dropped to fit. Small routes are encoded first, so that their unused bytes go to larger routes.
func encodeSamples(routes []routestats.RouteSamples, maxBytes int) []byte {
	size := func(r routestats.RouteSamples) int {
		return (len(r.Good) + len(r.Failed)) * (1 + r.Largest.Tree.Count())
	}
	slices.SortFunc(routes, func(a, b routestats.RouteSamples) int { return cmp.Compare(size(a), size(b)) })
	encoded := make([][]byte, len(routes))
	for i, r := range routes {
		for {
			encoded[i], _ = json.Marshal(r) // strings and numbers always encode
			if len(encoded[i]) < maxBytes/(len(routes)-i) || len(r.Good) <= 1 && len(r.Failed) <= 1 {
				break
			}
			r.Good, r.Failed = r.Good[len(r.Good)/2:], r.Failed[len(r.Failed)/2:]
		}
		maxBytes -= len(encoded[i]) + 1
	}
	return fmt.Appendf(nil, "[%s]", bytes.Join(encoded, []byte(",")))
}

// routeCallReportHandler serves the report on the calls that each HTTP route causes. It collects sampled requests from all gateways, and has
// package meter analyze them.
type routeCallReportHandler struct {
	program program.Program
	view    func() *cluster.View
	forward *requestForwarder
}

// serveReport serves GET /meter, the report on the calls that each HTTP route causes. If a gateway does not respond, the report lists it
// as missing.
func (h *routeCallReportHandler) serveReport(r *http.Request) (any, error) {
	apart, rtt, route, err := parseCallReportQuery(r.URL.Query())
	if err != nil {
		return nil, err
	}
	gateways := nodesWithModule(h.view(), "gateway")
	if len(gateways) == 0 {
		return nil, status.New(status.NotFound, "no_gateway", "no node of the cluster runs the gateway, which measures the requests").
			With(status.DetailHint, "holon members lists the nodes and their modules")
	}
	ctx, cancel := context.WithTimeout(r.Context(), admin.PeerTimeout)
	defer cancel()
	samples, errs := queryNodes(gateways, func(node cluster.Node) ([]routestats.RouteSamples, error) { return h.fetchSamples(ctx, node.Name) })
	measured := slices.Concat(samples...)
	nodes, err := addCalledModulesToProgram(h.program, measured).AssignModulesToNodes(apart)
	if err != nil {
		return nil, status.New(status.Invalid, admin.CodeBadForecast, "%v", err)
	}
	m := meter.AnalyzeRouteCalls(measured, meter.AssumedModuleLayout{Nodes: nodes, RTT: rtt}, route != "")
	m.Gateways = []string{}
	for i, node := range gateways {
		if errs[i] != nil {
			m.Missing = append(m.Missing, admin.UnavailableGateway{Node: node.Name, Reason: errs[i].Error()})
		} else {
			m.Gateways = append(m.Gateways, node.Name)
		}
	}
	if route == "" {
		return m, nil
	}
	return filterByRoute(m, route)
}

// parseCallReportQuery parses the query of GET /meter, the report on the calls of each route. Each entry of moduleGroups lists modules
// that are assumed to share a node when latency is forecast.
func parseCallReportQuery(q url.Values) (moduleGroups []string, rtt time.Duration, route string, err error) {
	moduleGroups, rttText := slices.DeleteFunc(q["apart"], func(v string) bool { return v == "" }), ""
	q.Set("apart", "") // ParseQuery rejects repeated parameters, but this one may repeat
	if err := admin.ParseQuery(q, map[string]*string{"apart": new(string), "rtt": &rttText, "route": &route}); err != nil {
		return nil, 0, "", err
	}
	if rtt, err = time.ParseDuration(cmp.Or(rttText, admin.DefaultRTT.String())); err != nil || rtt < 0 || rtt > admin.MaxRTT {
		return nil, 0, "", status.New(status.Invalid, admin.CodeBadForecast, "rtt must be a time from 0s to %s, such as 5ms, not %.64q", admin.MaxRTT, rttText)
	}
	return moduleGroups, rtt, route, nil
}

// addCalledModulesToProgram returns a copy of the program that also has every module that the sampled requests called. Nodes of another
// release may run modules that this program lacks, and the latency forecast must include them.
func addCalledModulesToProgram(p program.Program, samples []routestats.RouteSamples) program.Program {
	for _, name := range meter.CalledModules(samples) {
		if !p.HasModule(name) {
			p.Modules = append(slices.Clip(p.Modules), kernel.Module{Name: name})
		}
	}
	return p
}

// fetchSamples gets the sampled requests of the gateway on the named node. Its error messages appear in the report that the operator
// sees.
func (h *routeCallReportHandler) fetchSamples(ctx context.Context, node string) (samples []routestats.RouteSamples, err error) {
	reply, err := h.forward.send(ctx, node, admin.ForwardedRequest{Method: http.MethodGet, Path: samplesPath}, false)
	switch {
	case err != nil:
		return nil, errors.New(status.From(err).Message)
	case reply.Status != http.StatusOK:
		return nil, errors.New("it runs no gateway")
	}
	if err := json.Unmarshal(reply.Body, &samples); err != nil {
		return nil, err
	}
	return samples, nil
}

// maxRoutesInHint limits how many routes the error for an unknown route lists.
const maxRoutesInHint = 12

// filterByRoute keeps only the results for one route. The route is "METHOD PATTERN", or just a pattern, which matches all methods.
func filterByRoute(m admin.RouteCallReport, route string) (admin.RouteCallReport, error) {
	matches := func(name string) bool {
		_, pattern, _ := strings.Cut(name, " ")
		return strings.EqualFold(name, route) || pattern == route
	}
	var known []string
	for _, r := range m.Routes {
		known = append(known, r.Route)
	}
	if len(known) > maxRoutesInHint {
		known = append(known[:maxRoutesInHint], "…")
	}
	m.Routes = slices.DeleteFunc(m.Routes, func(r admin.RouteCallSummary) bool { return !matches(r.Route) })
	m.Loops = slices.DeleteFunc(m.Loops, func(l admin.RepeatedCall) bool { return !matches(l.Route) })
	m.Cycles = slices.DeleteFunc(m.Cycles, func(c admin.ModuleCallCycle) bool { return !slices.ContainsFunc(c.Routes, matches) })
	if len(m.Routes) == 0 && len(m.Missing) == 0 { // a missing gateway might have the route
		return m, status.New(status.NotFound, "not_measured", "the meter has no route named %.64q", route).
			With(status.DetailHint, "name a route that has had a request: "+cmp.Or(strings.Join(known, ", "), "there is none yet"))
	}
	return m, nil
}

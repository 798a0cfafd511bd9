package adminapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/meter"
	"holon/transport/status"
	"holon/transport/web"
	"holon/transport/wire"
)

// samplesPath is where a gateway hands its trees of calls to the node that reads the meter.
const samplesPath = "/meter/samples"

// serveSamples leaves out older requests until the answer fits in a message between nodes.
func (h *GatewayHandler) serveSamples(w http.ResponseWriter, r *http.Request) {
	if h.API == nil {
		web.WriteProblem(w, r, errNoGateway)
		return
	}
	routes := h.API.Samples()
	body, _ := json.Marshal(routes) // texts and numbers always encode
	for len(body) > wire.MaxMessage*3/4 && halve(routes) {
		body, _ = json.Marshal(routes)
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(body) // the client hung up: nobody is left to tell
}

// halve drops the older half of each route's requests, and reports whether there were any to drop.
func halve(routes []web.RouteSamples) (dropped bool) {
	for i, r := range routes {
		routes[i].Good, routes[i].Failed = r.Good[len(r.Good)/2:], r.Failed[len(r.Failed)/2:]
		dropped = dropped || len(r.Good) > 1 || len(r.Failed) > 1
	}
	return dropped
}

// readMeter analyses the requests of all gateways. One that does not answer is named, and the others are shown.
func (a *API) readMeter(r *http.Request) (any, error) {
	plan, route, err := a.meterQuery(r.URL.Query())
	if err != nil {
		return nil, err
	}
	gateways := slices.DeleteFunc(slices.Clone(a.Cluster.Cluster.View().Nodes), func(n cluster.Node) bool {
		return !slices.ContainsFunc(n.Modules, func(m cluster.ModuleState) bool { return m.Name == "gateway" })
	})
	if len(gateways) == 0 {
		return nil, status.New(status.NotFound, "no_gateway", "no node of the cluster runs the gateway, which measures the requests").
			With(status.DetailHint, "holon members lists the nodes and their modules")
	}
	ctx, cancel := context.WithTimeout(r.Context(), admin.FellowTimeout)
	defer cancel()
	samples, faults := make([][]web.RouteSamples, len(gateways)), make([]error, len(gateways))
	var all sync.WaitGroup
	for i, at := range gateways {
		all.Go(func() { samples[i], faults[i] = a.samplesOf(ctx, at.Name) })
	}
	all.Wait()

	m := meter.Read(slices.Concat(samples...), plan, route != "")
	m.Gateways = []string{}
	for i, at := range gateways {
		if faults[i] != nil {
			m.Missing = append(m.Missing, admin.MeterMissing{Node: at.Name, Why: faults[i].Error()})
		} else {
			m.Gateways = append(m.Gateways, at.Name)
		}
	}
	if route == "" {
		return m, nil
	}
	return only(m, route)
}

func (a *API) meterQuery(q url.Values) (plan meter.Plan, route string, err error) {
	apart, rtt := slices.DeleteFunc(q["apart"], func(v string) bool { return v == "" }), ""
	q.Set("apart", "") // the only parameter that may repeat
	if err := admin.ReadQuery(q, map[string]*string{"apart": new(string), "rtt": &rtt, "route": &route}); err != nil {
		return plan, "", err
	}
	if plan.RTT, err = time.ParseDuration(cmp.Or(rtt, admin.DefaultRTT.String())); err != nil || plan.RTT < 0 || plan.RTT > admin.MaxRTT {
		return plan, "", status.New(status.Invalid, admin.BadForecast, "rtt must be a time from 0s to %s, such as 5ms, not %.64q", admin.MaxRTT, rtt)
	}
	if plan.Nodes, err = a.Cluster.Settings.Program.Apart(apart); err != nil {
		return plan, "", status.New(status.Invalid, admin.BadForecast, "%v", err)
	}
	return plan, route, nil
}

func (a *API) samplesOf(ctx context.Context, node string) (samples []web.RouteSamples, err error) {
	reply, err := a.desk(ctx, node, admin.DeskRequest{Method: http.MethodGet, Path: samplesPath}, false)
	switch {
	case tooOld(err):
		return nil, errors.New("it runs an older release, which has no meter")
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

// only keeps what is about a route: "METHOD PATTERN", or a pattern with all its methods.
func only(m admin.Meter, route string) (admin.Meter, error) {
	named := func(name string) bool {
		_, pattern, _ := strings.Cut(name, " ")
		return strings.EqualFold(name, route) || pattern == route
	}
	m.Routes = slices.DeleteFunc(m.Routes, func(r admin.MeterRoute) bool { return !named(r.Route) })
	m.Loops = slices.DeleteFunc(m.Loops, func(l admin.MeterLoop) bool { return !named(l.Route) })
	m.Cycles = slices.DeleteFunc(m.Cycles, func(c admin.MeterCycle) bool { return !slices.ContainsFunc(c.Routes, named) })
	if len(m.Routes) == 0 {
		return m, status.New(status.NotFound, "not_measured", "no route %.64q has had a request", route).
			With(status.DetailHint, "name a route by its pattern, as holon meter lists it")
	}
	return m, nil
}

package browser

import (
	"fmt"
	"time"
)

const (
	testTraceID = "4f1d6f0c53f3a1c7a1c9f0f4c3b2a190"
	testEventID = "01a206c4-8c9c-70b2-9f2f-0d8a3d8f6b7e"
	// hostileMarkup is text that a client could send as a name: HTML, a right-to-left override and a terminal escape sequence.
	hostileMarkup = "<img src=x onerror=alert(1)>\u202e\x1b[31m"
)

// hundredNodeMap returns the map of a cluster of about a hundred nodes, of which one is lost. Similar nodes share a row.
func hundredNodeMap() clusterMap {
	p := threeNodeMap()
	p.Modules = []string{"gateway", "shop", "order", "user", "registry"}
	ready := func(names ...string) (all []mapModule) {
		for _, name := range names {
			all = append(all, mapModule{Name: name, State: "ready"})
		}
		return all
	}
	p.Rows = []mapRow{
		{ID: "b", Nodes: 1, State: "ready", Modules: []mapModule{{Name: "order", State: "failing", Home: true}}},
		{ID: "c", Nodes: 1, State: "lost", Since: time.Now().Add(-3 * time.Second).Format(time.RFC3339), Modules: []mapModule{{Name: "shop", State: "lost"}}},
		{ID: "d", Nodes: 1, State: "silent", Since: time.Now().Add(-time.Second).Format(time.RFC3339), Why: "no answer within 800ms", Modules: ready("user")},
		{ID: "gateway, registry nodes", Nodes: 96, State: "ready", Modules: ready("gateway", "registry")},
		{ID: "user nodes", Nodes: 8, State: "ready", Modules: ready("user")},
	}
	p.Problems = []mapProblem{
		{Text: "shop runs nowhere", Since: p.Rows[1].Since, Command: "holon run -m shop --join 127.0.0.1:7946"},
		{Text: "52 events are parked for user.orders", Command: "holon events ls --state parked --subscriber user.orders"},
	}
	p.StuckWork = object{"user": object{"parked_events": object{"user.orders": 52}, "failing_runs": 3}}
	const gates = "gateway, registry nodes/gateway"
	p.Edges = []mapEdge{
		{Kind: "http", To: gates, PerSecond: 4100, Failed: 3},
		{Kind: "call", From: gates, To: "b/order", Place: "remote", PerSecond: 1250, Failed: 3, Mean: 1.8},
		{Kind: "call", From: gates, To: "user nodes/user", Place: "remote", PerSecond: 2810, Mean: .7},
		{Kind: "call", From: gates, To: "d/user", Place: "remote", Waiting: 12},
		{Kind: "call", From: gates, To: "/shop", Place: "remote", Waiting: 4},
		{Kind: "call", From: "b/order", To: "user nodes/user", Place: "remote", PerSecond: 1240, Mean: .4},
		{Kind: "event", From: "b/order", To: "user nodes/user", Subscriber: "user.orders", Place: "remote", PerSecond: 1210, Open: 7, Parked: 52},
		{Kind: "event", From: "user nodes/user", To: "b/order", Subscriber: "order.customers", Place: "remote", PerSecond: .3},
	}
	return p
}

// object is a JSON object.
type object = map[string]any

// adminResponses returns fake responses, by path, for the admin endpoints that the pages other than the map use.
func adminResponses() map[string]any {
	now := time.Now().UTC().Format(time.RFC3339Nano)
	nodes := []object{
		{"node": "b", "address": "127.0.0.1:7947", "state": "ready", "status": statusResponse("b", "order", "its events have been waiting for user.orders: "+hostileMarkup)},
		{"node": "c", "address": "127.0.0.1:7949", "state": "lost", "fault": "no answer on 127.0.0.1:7949 within 3s " + hostileMarkup},
	}
	for i := range 98 {
		nodes = append(nodes, object{"node": fmt.Sprintf("node-%03d", i+1), "address": "10.0.0.1:7947", "state": "ready", "status": statusResponse("node", "gateway", "")})
	}
	calls := []object{
		{"method": "user.check", "place": "remote", "start_ns": 200_000, "took_ns": 900_000, "code": "ok"},
		{"method": "order.place", "place": "remote", "start_ns": 1_300_000, "took_ns": 1_700_000_000, "code": "storage_full"},
		{"method": "order.quote", "place": "local", "start_ns": 1_702_000_000, "took_ns": 90_000_000, "code": "ok"},
	}
	requests := []object{
		{"time": now, "kind": "failed", "method": "POST", "route": "/orders", "path": "/orders", "status": 507, "code": "storage_full", "why": "the disk is full " + hostileMarkup, "took_ns": 1_800_000_000, "trace_id": testTraceID, "request_id": "r1", "calls": calls},
		{"time": now, "kind": "slow", "method": "GET", "route": "shop", "path": "/shop/" + hostileMarkup, "status": 200, "took_ns": 2_100_000_000, "waited_ns": 1_900_000_000, "trace_id": testTraceID, "request_id": "r2"},
		{"time": now, "kind": "failed", "method": "GET", "route": "shop", "path": "/shop/books?", "status": 0, "code": "upstream_timeout", "took_ns": 10_000_000_000, "trace_id": testTraceID, "request_id": "r2"},
	}
	parked := []object{}
	for i := range 52 {
		reason := "not_found: no such customer"
		if i%10 == 0 {
			reason = "conflict: " + hostileMarkup
		}
		parked = append(parked, object{"node": "b", "id": fmt.Sprintf("01a206c4-8c9c-70b2-9f2f-0d8a3d8f6b%02x", i), "topic": "order.created", "key": "01a206c4-8b3c-70b2-9f2f-0d8a3d8f6b7e",
			"time": now, "subscriber": "user.orders", "state": "parked", "attempts": 6, "reason": reason})
	}
	return object{
		"/livez": object{"status": "alive", "node": "b"}, "/cluster": object{"asked": "b", "nodes": nodes}, "/status": statusResponse("b", "order", ""),
		"/nodes/b/requests": object{"items": requests, "timeline": object{
			"complete": true, "missing": []string{"node c did not send its part"}, "causes": []object{{"node": "b", "in": "order.place", "error": hostileMarkup}},
			"steps": []object{
				{"kind": "request", "name": "POST /orders", "node": "b", "depth": 0, "start_ns": 0, "took_ns": 1_800_000_000, "from": 0, "to": 1},
				{"kind": "sql", "name": hostileMarkup, "node": "b", "depth": 1, "start_ns": 0, "took_ns": 900_000_000, "from": 0, "to": .5, "longest": true, "failure": hostileMarkup},
			},
		}},
		"/candidates": object{"node": "b", "module": "order", "candidates": []object{
			{"node": "b", "place": "local", "state": "ready", "verdict": "first"}, {"node": "e", "place": "remote", "state": "draining", "verdict": "last", "why": []string{"it is draining"}},
		}},
		"/events/cluster": object{"items": parked, "next": testEventID, "asked": []string{"b"}, "missing": []string{"node c: no answer"}, "backlog": []object{
			{"node": "b", "module": "order", "subscriber": "user.orders", "open": 7, "oldest": now, "parked": 52}, {"node": "e", "module": "user", "subscriber": "order.customers", "open": 0, "parked": 1},
		}},
		"/nodes/b/events/" + testEventID: object{"id": testEventID, "topic": "order.created", "key": hostileMarkup, "time": now, "trace": "00-" + testTraceID + "-c1834e7ddf671e77-00", "cause": testEventID,
			"data": object{"name": hostileMarkup}, "deliveries": []object{{"subscriber": "user.orders", "state": "parked", "attempts": 6, "reason": hostileMarkup}, {"subscriber": "clerk.books", "state": "delivered", "attempts": 0}}},
		"/nodes/b/routes": object{
			"items": []object{
				{"name": "shop", "path": "/shop/", "auth": "token", "priority": "normal", "retried": 4, "limited": 120, "instances": []object{
					{"address": "10.0.0.7:9000", "version": "1.4.0", "breaker": "closed", "in_flight": 3}, {"address": "10.0.0.8:9000", "version": hostileMarkup, "breaker": "open", "failures": 5},
				}},
				{"name": "blog", "path": "/blog/", "auth": "none", "why": "no instance has a lease " + hostileMarkup},
			},
			"crowds": []object{{"target": "order", "limit": 64, "in_flight": 12, "queued": 3, "shed": 17}},
		},
		"/catalogue": catalogueResponse(now), "/meter": meterResponse(),
		"/members":         object{"asked": "b", "nodes": []object{{"node": "b", "address": "127.0.0.1:7947", "modules": []object{{"name": "order"}}}}},
		"/nodes/b/program": programResponse(), "/nodes/b/schedules": object{"items": []object{}},
		"/nodes/b/flows": object{"more": true, "items": []object{
			{"flow": "order.checkout", "key": hostileMarkup, "status": "parked", "since": now, "started": now, "problem": hostileMarkup, "steps": []object{}},
		}},
		"/nodes/b/events/due": object{"items": []object{{"topic": "order.expired", "key": testEventID, "due": now}, {"topic": "order.expired", "key": hostileMarkup, "due": now}}},
	}
}

func programResponse() object {
	place := object{"method": "POST", "path": "/orders", "keyed": true}
	return object{
		"api":   object{"scheme": "http", "address": "127.0.0.1:8080", "serves_docs": true, "token_scheme": "Bearer"},
		"match": object{"method": "POST", "path": "/orders", "module": "order", "route": place},
		"modules": []object{
			{
				"name": "order", "about": "takes orders " + hostileMarkup,
				"routes":  []object{place, {"method": "POST", "path": "/orders/{id}/confirm", "roles": []string{"admin", "clerk"}}},
				"methods": []object{{"name": "order.place", "callers": []string{"gateway"}, "granted": []string{"shop"}}, {"name": "order.get", "idempotent": true}},
				"topics":  []object{{"name": "order.created", "subscribers": []string{"user.orders", "clerk.books"}, "watchers": []string{"shop"}}},
			},
			{"name": "shop", "about": "the web shop", "routes": []object{{"method": "*", "path": "/shop/", "public": true}}, "methods": []object{}, "topics": []object{}},
		},
	}
}

func catalogueResponse(now string) object {
	instance := func(id, kind, status, reason string) object {
		return object{"id": id, "kind": kind, "node": "", "address": "10.0.0.7:9000", "version": "1.4.0", "state": "ready", "health": object{"status": status, "reason": reason, "since": now}, "ttl_seconds": 30, "since": now}
	}
	return object{
		"services": []object{
			{"name": "order", "instances": []object{instance("b~1", "module", "failing", "the disk is full")}},
			{"name": "shop", "instances": []object{instance("shop-1", "lease", "passing", ""), instance(hostileMarkup, "lease", "failing", hostileMarkup)}},
			{"name": hostileMarkup, "instances": []object{instance("x", "lease", "passing", "")}},
		},
		"graph": []object{
			{"name": "order", "depends_on": []string{"user"}, "needed_by": []string{"shop"}}, {"name": "shop", "depends_on": []string{"order"}, "needed_by": []string{}},
			{"name": "user", "depends_on": []string{"order"}, "needed_by": []string{"order"}},
		},
	}
}

func statusResponse(node, module, why string) object {
	now := time.Now().UTC().Format(time.RFC3339Nano)
	m := object{"name": module, "state": "ready", "since": now, "well": why == "", "store": object{"id": "1", "file_bytes": 734003200, "journal_bytes": 4 << 20, "queued_writes": 2}}
	if why != "" {
		m["why"] = []string{why}
	}
	if module == "order" {
		m["later"] = object{"waiting": 2, "next": now}
		m["schedules"] = []object{
			{"name": "order.report", "cron": "0 3 * * *", "zone": "Europe/Berlin", "next": now, "began": now, "ended": now, "fault": "no such table " + hostileMarkup},
			{"name": "order.sweep", "cron": "@every 5m", "next": now, "began": now, "ended": now},
		}
	}
	return object{
		"node": node, "version": "0.1.0", "uptime": "3h12m", "ready": true, "addresses": object{"admin": "127.0.0.1:7948", "http": "127.0.0.1:8080", "node": "127.0.0.1:7947"},
		"data_dir": "./holon-data", "log": object{"level": "info"}, "modules": []object{m}, "events": []object{},
		"gateway": object{"traffic": []object{
			{"method": "POST", "route": "/orders", "requests": 4000, "per_second": 12.5, "errors": 31, "p50_ms": 1.8, "p99_ms": 48.2},
			{"method": "GET", "route": "/users/{id}", "requests": 90000, "per_second": 28.1, "errors": 0, "p50_ms": .4, "p99_ms": 2.2},
		}},
		"registry": object{"leases": 3, "overdue": 2, "guard_holds": true, "guard_since": now, "learning": false},
		"disk":     object{"free_bytes": 57 << 30, "min_free_bytes": 128 << 20, "low": false},
		"backup":   object{"dir": "/backups/1", "taken_at": now, "modules": []string{"order"}},
		"process":  object{"requests": 12, "connections": 80, "goroutines": 140, "heap_bytes": 47378984},
		"limits":   []object{{"name": "max_body", "setting": "gateway.max_body", "now": "1MiB", "refusal": "413 too_large"}},
	}
}

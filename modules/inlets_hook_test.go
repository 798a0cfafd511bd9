package modules_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/broker"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/runtime/messaging/inlets"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// lengthSignedHook is a webhook whose signature is the length of the request's body.
type lengthSignedHook struct{}

func (lengthSignedHook) String() string { return "test signature" }

func (lengthSignedHook) Open(broker.Env) (broker.Verifier, error) {
	return func(h http.Header, body []byte) (broker.Message, error) {
		switch {
		case h.Get("Id") == "boom":
			panic("boom")
		case h.Get("Id") == "no secret":
			return broker.Message{}, status.New(status.Unavailable, "", "there is no file /run/secret")
		case h.Get("Signature") != fmt.Sprint(len(body)) || h.Get("Cookie") != "":
			return broker.Message{}, errors.New("the signature is wrong")
		}
		return broker.Message{ID: h.Get("Id"), ContentType: h.Get("Content-Type"), Attributes: map[string]string{"type": h.Get("Type")}, Body: body}, nil
	}, nil
}

var hookInlet = broker.Inlet{Name: "bank", Module: "pay", Kind: "test", Hook: lengthSignedHook{}, Topic: paid.Name, Types: map[string]string{"ping": ""}}

func request(id, body string) modulestest.Request {
	return modulestest.Request{Method: http.MethodPost, Path: "/hooks/bank?attempt=1", Body: body, Header: map[string]string{
		"Id": id, "Signature": fmt.Sprint(len(body)), "Cookie": "session=secret", "Odd": "\xff",
	}}
}

func TestHook(t *testing.T) {
	t.Parallel()
	for _, mode := range []modulestest.Mode{modulestest.InProcess, modulestest.Wire, modulestest.Wire.OnPostgres()} {
		t.Run(mode.Name, func(t *testing.T) {
			if mode != modulestest.Wire {
				testenv.Slow(t)
			}
			t.Parallel()
			l := new(ledger)
			n := modulestest.Start(t, mode, []modules.Module{gatewayfx.Module(), l.module()}, modulestest.Inlets(hookInlet))
			accepted := func(r modulestest.Request) {
				t.Helper()
				reply := n.Do(t, r)
				require.Equal(t, http.StatusAccepted, reply.Status, "%s", reply.Body)
			}
			accepted(request("1", ` {"account": "ada", "n": 1}`))
			accepted(request("2", `not JSON`))
			accepted(request("3", `{"specversion":"1.0","id":"3","source":"/bank","type":"ping"}`))
			structured := request("4", `{"specversion":"1.0","id":"4","source":"/bank","type":"paid","data":{"account":"ada","n":2}}`)
			structured.Header["Content-Type"] = broker.StructuredType + "; charset=utf-8"
			accepted(structured)
			large := func(size int) modulestest.Request { return request("5", `{"account":"ada"}`+strings.Repeat(" ", size)) }
			require.Contains(t, n.Do(t, large(300_000)).Problem(t, http.StatusRequestEntityTooLarge, "too_large")["detail"], "inlets.bank.max_bytes is 256KiB")
			require.Contains(t, n.Do(t, large(1<<20)).Problem(t, http.StatusRequestEntityTooLarge, "too_large")["hint"], "inlets.bank.max_bytes")
			n.Do(t, request("5", strings.Repeat("not JSON ", 30_000))).Problem(t, http.StatusRequestEntityTooLarge, "too_large")
			withoutData := request("6", "")
			withoutData.Header["Type"] = "closed"
			accepted(withoutData)
			forged := request("7", `{"account":"eve"}`)
			forged.Header["Signature"] = "0"
			require.Equal(t, "the signature is wrong", n.Do(t, forged).Problem(t, http.StatusUnauthorized, "hook_unverified")["detail"])
			n.Do(t, request("boom", "{}")).Problem(t, http.StatusServiceUnavailable, "inlet_unavailable")
			require.NotContains(t, n.Do(t, request("no secret", "{}")).Problem(t, http.StatusServiceUnavailable, "inlet_unavailable")["detail"], "/run")
			n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/hooks/other"}).Problem(t, http.StatusNotFound, "no_route")
			require.Contains(t, string(n.API.Document()), `"/hooks/bank"`)

			n.AwaitEvents(t)
			n.Restart(t, "pay")
			statuses := make([]int, 40)
			var sending sync.WaitGroup
			for i := range statuses {
				id := i/2 + 1 // each twice, and those above again
				sending.Go(func() {
					statuses[i] = n.Do(t, request(fmt.Sprint(id), fmt.Sprintf(`{"account":"a%d","n":1}`, id))).Status
				})
			}
			sending.Wait()
			for _, got := range statuses {
				require.Equal(t, http.StatusAccepted, got)
			}
			n.AwaitEvents(t)
			require.Len(t, l.booked.all(), 3+18)
		})
	}
}

func TestHookWithARaisedLimit(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t) // parsing 3 MiB can then outlast the call's timeout
	t.Parallel()
	for _, mode := range []modulestest.Mode{modulestest.InProcess, modulestest.Wire, modulestest.Wire.OnPostgres()} {
		t.Run(mode.Name, func(t *testing.T) {
			l := new(ledger)
			n := modulestest.Start(t, mode, []modules.Module{gatewayfx.Module(), l.module()}, modulestest.Inlets(hookInlet,
				broker.Inlet{Name: "large", Module: "pay", Kind: "test", Hook: lengthSignedHook{}, Topic: paid.Name, MaxBytes: 3 << 20}))
			large := request("1", `{"account":"ada"}`+strings.Repeat(" ", 3<<20-100))
			large.Path = "/hooks/large"
			for _, r := range []modulestest.Request{large, request("1", `{"account":"ada"}`)} {
				reply := n.Do(t, r)
				require.Equal(t, http.StatusAccepted, reply.Status, "%s", reply.Body)
			}
			n.Do(t, request("2", `{"account":"ada"}`+strings.Repeat(" ", 300_000))).Problem(t, http.StatusRequestEntityTooLarge, "too_large")
			n.AwaitEvents(t)
			require.Len(t, l.booked.all(), 2, "each inlet has its own limit and its own ids")
		})
	}
}

func TestAttributesReachAHandlerOnAnotherNode(t *testing.T) {
	t.Parallel()
	var got syncList[map[string]string]
	subscriber := contract.Subscriber{Name: "audit.note", Topics: []contract.AnyTopic{paid}}
	audit := modules.New(contract.Contract{Module: "audit"},
		modules.Database(nil),
		modules.Subscribe(subscriber, modules.On(paid, func(ctx context.Context, _ payment) error {
			return storage.AfterCommit(ctx, func() { got.add(events.AttributesOf(ctx)) })
		})))
	n := modulestest.Start(t, modulestest.Wire, []modules.Module{gatewayfx.Module(), new(ledger).module(), audit}, modulestest.Inlets(hookInlet))
	sent := request("1", `{"specversion":"1.0","id":"1","source":"/bank","type":"paid","subject":"größer & 7","data":{"account":"ada"}}`)
	require.Equal(t, http.StatusAccepted, n.Do(t, sent).Status)
	n.AwaitEvents(t)
	require.Equal(t, []map[string]string{{"specversion": "1.0", "id": "1", "source": "/bank", "type": "paid", "subject": "größer & 7"}}, got.all())
}

func TestHookThatTheModulesNodeLacks(t *testing.T) {
	t.Parallel()
	pay := new(ledger).module()
	pay = pay.With(fx.Decorate(func() (*inlets.Hub, error) { return inlets.NewHub(nil, prometheus.NewRegistry()) }))
	n := modulestest.Start(t, modulestest.Wire, []modules.Module{gatewayfx.Module(), pay}, modulestest.Inlets(hookInlet))
	reply := n.Do(t, request("1", "{}"))
	require.Equal(t, "no node of module pay has the inlet bank", reply.Problem(t, http.StatusServiceUnavailable, "inlet_unavailable")["detail"])
	require.NotEmpty(t, reply.Header.Get("Retry-After"))
}

func TestHookThatCannotStore(t *testing.T) {
	t.Parallel()
	start := func(l *ledger, change func(*model.Settings)) *modulestest.Node {
		return modulestest.Start(t, modulestest.InProcess, []modules.Module{gatewayfx.Module(), l.module()},
			modulestest.Inlets(hookInlet), modulestest.Delivery(change))
	}
	refused := func(n *modulestest.Node, httpStatus int, code string) {
		t.Helper()
		reply := n.Do(t, request("last", `{"account":"ada"}`))
		reply.Problem(t, httpStatus, code)
		require.NotEmpty(t, reply.Header.Get("Retry-After"))
	}
	refused(start(new(ledger), func(s *model.Settings) { s.MinFree = 1 << 61 }), http.StatusInsufficientStorage, "storage_full")

	l := new(ledger)
	l.away.Store(true)
	n := start(l, func(s *model.Settings) { s.MaxBacklog = 4 })
	require.Eventually(t, func() bool { return len(n.Events().LastBacklog()) > 0 }, waitTimeout, pollInterval)
	for _, id := range []string{"1", "2", "3"} { // the last quarter of the backlog is for the module's own writes
		require.Equal(t, http.StatusAccepted, n.Do(t, request(id, `{"account":"ada"}`)).Status)
	}
	refused(n, http.StatusServiceUnavailable, "event_backlog_full")
	n.Withdraw("pay")
	refused(n, http.StatusServiceUnavailable, "module_unavailable")
}

package api_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/registry"
	"holon/modules/registry/registryfx"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
)

// events reads a stream of server-sent events.
type events struct {
	t  *testing.T
	in *bufio.Reader
}

// next returns an event's name, id and data.
func (e events) next() (name, id string, data map[string]any) {
	e.t.Helper()
	for {
		line, err := e.in.ReadString('\n')
		require.NoError(e.t, err)
		field, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		switch field {
		case "event":
			name = value
		case "id":
			id = value
		case "data":
			require.NoError(e.t, json.Unmarshal([]byte(value), &data))
		case "":
			if name != "" {
				return name, id, data
			}
		}
	}
}

// until reads the changes after an event until one concerns the given instance of the shop, and returns that event's id. Other changes
// may come first, because modules become ready at any time.
func (e events) until(instance, after string) (id string) {
	e.t.Helper()
	seq, err := strconv.Atoi(after)
	require.NoError(e.t, err)
	for {
		name, id, data := e.next()
		require.Equal(e.t, "change", name)
		modulestest.HasNames(e.t, data, "seq", "changes")
		seq++
		require.Equal(e.t, fmt.Sprint(seq), fmt.Sprint(data["seq"]))
		for _, c := range data["changes"].([]any) {
			if c := c.(map[string]any); c["service"] == "shop" {
				require.Equal(e.t, instance, c["id"])
				return id
			}
		}
	}
}

// TestWatch reads the stream over a connection, in every mode.
func TestWatch(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, []modules.Module{gatewayfx.Module(), registryfx.Module(), modulestest.Fake(userfx.Module())}, func(t *testing.T, n *modulestest.Node) {
		server := httptest.NewServer(n.API)
		defer server.Close()
		open := func(last string) (events, context.CancelFunc) {
			ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
			req, err := http.NewRequestWithContext(ctx, http.MethodGet, server.URL+"/registry/watch", nil)
			require.NoError(t, err)
			req.Header.Set("Last-Event-ID", last)
			resp, err := server.Client().Do(req)
			require.NoError(t, err)
			require.Equal(t, http.StatusOK, resp.StatusCode)
			require.Equal(t, "text/event-stream", resp.Header.Get("Content-Type"))
			require.Equal(t, "no-store", resp.Header.Get("Cache-Control"))
			require.Equal(t, "no", resp.Header.Get("X-Accel-Buffering"), "nginx would keep the events")
			return events{t, bufio.NewReader(resp.Body)}, func() { cancel(); _ = resp.Body.Close() }
		}
		s := modulestest.Client[registry.Service](n, "registry", contract.Gateway)
		put := func(id string) {
			ctx := contract.WithPrincipal(t.Context(), contract.Principal{Subject: "u", Roles: []string{contract.RoleAdmin}})
			_, err := s.Put(ctx, registry.PutRequest{Service: "shop", ID: id, Registration: registry.Registration{Address: "10.0.0.1:80"}})
			require.NoError(t, err)
		}
		put("1")
		e, leave := open("")
		name, _, data := e.next()
		require.Equal(t, "snapshot", name)
		modulestest.HasNames(t, data, "seq", "services")
		require.Contains(t, fmt.Sprint(data["services"]), "shop")
		put("2")
		id := e.until("2", fmt.Sprint(data["seq"]))
		back, leaveToo := open(id)
		put("3")
		_, seq, _ := strings.Cut(id, "-")
		back.until("3", seq) // No event is repeated.
		leave()
		leaveToo()

		n.Withdraw("registry")
		resp, err := server.Client().Get(server.URL + "/registry/watch")
		require.NoError(t, err)
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.Equal(t, http.StatusServiceUnavailable, resp.StatusCode, "%s", body)
	}, anonymousRead())
}

// TestWatchersEndWithTheServer checks that stopping the server ends its watchers and their follower.
func TestWatchersEndWithTheServer(t *testing.T) {
	s := newFakeRegistry(10)
	t.Run("serving", func(t *testing.T) {
		at := serve(t, s)
		begun := make(chan struct{}, 3)
		for range 3 {
			watchOnOwnConn(t, at, func() { begun <- struct{}{} }, func([]byte) {})
		}
		for range 3 {
			<-begun
		}
	}) // goleak detects any goroutine that is left.
}

// TestWhoSeesReasons checks on every route that all clients see an instance's health status, but only those who may register instances
// of its service see the reason.
func TestWhoSeesReasons(t *testing.T) {
	withAPIKeys(t, func(t *testing.T, n *modulestest.Node, key func(...string) client) {
		shop := key("registry:shop")
		shop.put("shop", "1", minimalRegistration)
		key("registry:bank").put("bank", "1", minimalRegistration)
		n.SignUp(t, "root@example.com")
		_, err := modulestest.Client[user.Service](n, "user", contract.Node).Promote(t.Context(), user.PromoteRequest{Email: "root@example.com"})
		require.NoError(t, err)
		server := httptest.NewServer(n.API)
		defer server.Close()
		snapshot := func(query, header string) string {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+"/registry/watch"+query, nil)
			require.NoError(t, err)
			if header != "" {
				req.Header.Set("Authorization", header)
			}
			resp, err := server.Client().Do(req)
			require.NoError(t, err)
			defer resp.Body.Close()
			name, _, data := events{t, bufio.NewReader(resp.Body)}.next()
			require.Equal(t, "snapshot", name)
			text, err := json.Marshal(data)
			require.NoError(t, err)
			return string(text)
		}
		const reason = "has no check"
		for principal, c := range map[string]struct {
			token      string
			shop, bank bool
		}{
			"nobody":                {"", false, false},
			"a bad token":           {"x.y.z", false, false},
			"a user":                {n.SignIn(t, "ada@example.com"), false, false},
			"a key for everything":  {key("*").key, false, false},
			"a key for the module":  {key("module:registry").key, false, false},
			"a key for the service": {shop.key, true, false},
			"a key for both":        {key("registry:*").key, true, true},
			"an admin":              {n.SignIn(t, "root@example.com"), true, true},
		} {
			as := client{t, n, c.token}
			for service, sees := range map[string]bool{"shop": c.shop, "bank": c.bank} {
				one := as.get("/registry/services/" + service)
				require.Equal(t, http.StatusOK, one.Status, principal)
				require.Contains(t, string(one.Body), `"status":"unknown"`)
				require.Equal(t, sees, strings.Contains(string(one.Body), reason), "%s asks for %s", principal, service)
			}
			sees := 0
			for _, is := range []bool{c.shop, c.bank} {
				if is {
					sees++
				}
			}
			require.Equal(t, sees, strings.Count(string(as.get("/registry/services").Body), reason), principal)
			require.Equal(t, sees, strings.Count(snapshot("", "Bearer "+c.token), reason), principal)
			require.Equal(t, sees, strings.Count(snapshot("?access_token="+c.token, ""), reason), "%s, from a page", principal)
			require.NotContains(t, string(as.get("/registry/prometheus").Body), reason, principal)
		}
	})
}

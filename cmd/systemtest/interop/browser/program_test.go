package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"
)

// fillField replaces the text of the form field with the given name, and leaves the focus there.
func (b *tab) fillField(name, text string) {
	b.t.Helper()
	b.awaitTrue(`(name, text) => {
		const field = document.querySelector('[name=' + name + ']')
		if (!field) return false
		field.focus()
		field.value = text
		return field.dispatchEvent(new Event('input', {bubbles: true}))
	}`, name, text)
}

// submitField fills a form field, and presses Enter in it.
func (b *tab) submitField(name, text string) {
	b.t.Helper()
	b.fillField(name, text)
	b.press(kb.Enter)
}

// TestProgramPages reads the program's routes, methods and topics in the console of a node that runs no gateway.
func TestProgramPages(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	config := filepath.Join(dir, "holon.yaml")
	require.NoError(t, os.WriteFile(config, []byte(`gateway:
  routes:
    - {name: blog, hosts: [blog.example], path: "/posts/{rest...}", auth: none, service: blog}
`), 0o600))
	nodes := holonProgram(t).StartCluster(t, dir, []string{"gateway,registry,user", "order"}, "--config", config)
	gateway, console := nodes[0], "http://"+nodes[1].Admin+"/console/"
	openPage := func(t *testing.T, page string) *tab {
		b := newTab(t, 1280, false)
		b.open(console + page)
		return b
	}

	t.Run("routes", func(t *testing.T) {
		b := openPage(t, "#/routes")
		b.awaitText("main tr", "POST /orders order signed in, takes Idempotency-Key")
		require.Equal(t, gateway.URL+"/docs/", evalJS[string](b, "document.querySelector('main a[target]').href"))
		for _, c := range []struct{ request, answer string }{
			{"get /orders/7?x=1", "GET /orders/7 goes to route GET /orders/{id} of module order, which runs on node n2."},
			{"DELETE /orders", "No route takes DELETE /orders: 405"},
			{"GET http://blog.example/posts/1", "goes to route blog of the configuration, which has no instance"},
			{"/posts/1", "No route takes GET /posts/1: 404"},
			{"GET orders", "a path that begins with a slash"},
		} {
			b.submitField("request", c.request)
			b.awaitText(".answer", c.answer)
		}
		evalJS[any](b, `document.querySelector('[aria-label="Try POST /orders"]').click()`)
		b.awaitText(".command", "curl -i -X POST "+gateway.URL+"/orders")
	})

	t.Run("modules", func(t *testing.T) {
		b := openPage(t, "#/modules?name=order")
		b.awaitText("main tr", "order.place gateway")
		b.awaitText("main tr", "order.created user.orders")
		require.Empty(t, b.takeErrors())
	})

	t.Run("search", func(t *testing.T) {
		b := openPage(t, "#/nodes")
		for _, c := range []struct{ text, result string }{
			{"order.created", "order.created topic from module order to user.orders"},
			{"user.orders", "user.orders subscriber"},
			{"Order.Place", "order.place method"},
			{"registry", "registry module"},
			{"/orders", "POST /orders route"},
			{"/orders/7/cancel", "takes POST /orders/7/cancel"},
			{"/posts", "blog /posts/{rest...} route"},
			{"/nowhere", "Nothing matches /nowhere."},
			{"n2", "Log at debug"}, // a node's name opens the node's page
		} {
			b.submitField("what", c.text)
			b.awaitText("main", c.result)
		}
		require.Empty(t, b.takeErrors())
	})

	t.Run("without a gateway", func(t *testing.T) {
		gateway.Stop()
		openPage(t, "#/modules").awaitText("main tr", "order.created user.orders")
	})
}

// TestDocsLink checks the link to /docs for gateways that listen elsewhere than on this machine's loopback address.
func TestDocsLink(t *testing.T) {
	t.Parallel()
	responses := adminResponses()
	responses["/members"] = object{"asked": "a", "nodes": []object{{"node": "a", "address": "10.0.0.1:7947"}, {"node": "b", "address": "10.0.0.2:7947"}}}
	s := startFakeAdmin(t, threeNodeMap(), responses)
	b := newTab(t, 1280, false)
	b.open(s.URL + "/console/#/routes")
	for _, c := range []struct {
		scheme, address string
		servesDocs      bool
		text            string
	}{
		{"https", "[::]:8443", true, "API docs: https://10.0.0.2:8443/docs/"},
		{"http", "10.0.1.2:80", true, "API docs: http://10.0.1.2:80/docs/"},
		{"http", "127.0.0.1:8080", true, "no link, because the gateway listens on 127.0.0.1:8080 of another machine"},
		{"http", "/run/holon/http.sock", true, "no link, because the gateway listens on a Unix socket"},
		{"http", "", true, "no link, because the gateway has no port"},
		{"http", "[::]:8080", false, "serves no API docs"},
	} {
		program := programResponse()
		program["api"] = object{"scheme": c.scheme, "address": c.address, "serves_docs": c.servesDocs}
		s.mu.Lock()
		s.responses["/nodes/b/program"] = program
		s.mu.Unlock()
		b.clickButton("Refresh")
		b.awaitText("main", c.text)
		require.Equal(t, strings.HasPrefix(c.text, "API docs"), evalJS[bool](b, "Boolean(document.querySelector('main a[target]'))"), c.text)
	}
}

// clickButton clicks the first button of the page that has the text.
func (b *tab) clickButton(text string) {
	b.t.Helper()
	evalJS[any](b, fmt.Sprintf("[...document.querySelectorAll('main button')].find(b => b.innerText === %q).click()", text))
}

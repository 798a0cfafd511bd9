package main

import (
	"os"
	"testing"

	"holon/modules/modulestest"
)

// runAsConduitEnv is the environment variable that makes this test binary run main instead of the tests.
const runAsConduitEnv = "BE_CONDUIT"

func TestMain(m *testing.M) {
	if os.Getenv(runAsConduitEnv) != "" {
		main()
	}
	os.Exit(m.Run())
}

// TestAllRoutes tests every route with the modules in one process, on separate nodes, and on PostgreSQL. A request may make at most three
// calls to modules.
func TestAllRoutes(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, allModules(), func(t *testing.T, n *modulestest.Node) {
		exerciseAllRoutes(t, newNodeSender(t, n), "")
	}, modulestest.AlsoOnPostgres())
}

func TestColumnsArePortable(t *testing.T) {
	t.Parallel()
	list := allModules()
	accounts, profiles, articles := list[1], list[2], list[3]
	modulestest.Portable(t, profiles, accounts)
	modulestest.Portable(t, articles, profiles, accounts)
}

// TestA503WritesNothing checks that a write which fails because the profile module is unavailable changes no data.
func TestA503WritesNothing(t *testing.T) {
	t.Parallel()
	n := modulestest.Start(t, modulestest.InProcess, allModules())
	ada := client{t: t, send: newNodeSender(t, n)}.signUp("ada")
	draft := `{"article":{"title":"t","description":"d","body":"b"}}`
	path := "/articles/" + ada.do(201, "POST /articles", draft).textAt("article.slug")
	n.Withdraw("profile")
	ada.do(503, "POST /articles", draft)
	ada.do(503, "PUT "+path, `{"article":{"title":"new"}}`)
	ada.do(503, "POST "+path+"/comments", `{"comment":{"body":"b"}}`)
	n.Serve("profile")
	ada.do(200, "GET /articles").requireFields("articlesCount", "1", "articles.0.title", "t")
	ada.do(200, "GET "+path+"/comments").requireFields("comments", "[]")
}

// newNodeSender returns a sendFunc for a test node. It fails the test if a request makes more than three calls to modules.
func newNodeSender(t *testing.T, n *modulestest.Node) sendFunc {
	return func(method, path, token, body string) (int, []byte) {
		r := modulestest.Request{Method: method, Path: path, Token: token}
		if body != "" {
			r.Body = body
		}
		reply := n.DoWithin(t, modulestest.Budget{Calls: 3}, r)
		return reply.Status, reply.Body
	}
}

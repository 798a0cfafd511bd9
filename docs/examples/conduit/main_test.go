package main

import (
	"os"
	"testing"

	"holon/modules/modulestest"
)

// runAsConduitEnv has this test binary be the program, for the tests that start processes.
const runAsConduitEnv = "BE_CONDUIT"

func TestMain(m *testing.M) {
	if os.Getenv(runAsConduitEnv) != "" {
		main()
	}
	os.Exit(m.Run())
}

// TestAllRoutes runs in every way that calls can travel, and on PostgreSQL. No request of it may make more than three calls.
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

// TestA503WritesNothing takes away the module that each write asks for its author.
func TestA503WritesNothing(t *testing.T) {
	t.Parallel()
	n := modulestest.Start(t, modulestest.Modes()[0], allModules())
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

// newNodeSender allows each request three calls.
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

package main

import (
	"os"
	"testing"

	"holon/modules/modulestest"
)

// asConduit has this test binary be the program, for the tests that start processes.
const asConduit = "BE_CONDUIT"

func TestMain(m *testing.M) {
	if os.Getenv(asConduit) != "" {
		main()
	}
	os.Exit(m.Run())
}

// TestJourney runs in every way that calls can travel, and on PostgreSQL. No request of it may make more than three calls.
func TestJourney(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, all(), func(t *testing.T, n *modulestest.Node) {
		journey(t, func(method, path, token, body string) (int, []byte) {
			r := modulestest.Request{Method: method, Path: path, Token: token}
			if body != "" {
				r.Body = body
			}
			reply := n.DoWithin(t, modulestest.Budget{Calls: 3}, r)
			return reply.Status, reply.Body
		}, "")
	}, modulestest.AlsoOnPostgres())
}

func TestColumnsArePortable(t *testing.T) {
	t.Parallel()
	list := all()
	accounts, profiles, articles := list[1], list[2], list[3]
	modulestest.Portable(t, profiles, accounts)
	modulestest.Portable(t, articles, profiles, accounts)
}

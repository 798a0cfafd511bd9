package main

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
)

// TestCompatible compares the program with the declarations that release 0.6 has recorded.
func TestCompatible(t *testing.T) { modulestest.Compatible(t, allModules()) }

func TestGenerated(t *testing.T) {
	root, err := os.Getwd()
	require.NoError(t, err)
	for _, module := range []string{"note", "stock", "ledger"} {
		t.Chdir(filepath.Join(root, "modules", module))
		modulestest.Generated(t)
	}
}

func start(t *testing.T, options ...modulestest.Option) *modulestest.Node {
	t.Helper()
	t.Parallel()
	return modulestest.Start(t, modulestest.Strict, allModules(), options...)
}

func get(path, token string) modulestest.Request {
	return modulestest.Request{Method: http.MethodGet, Path: path, Token: token}
}

func post(path, token string, body any) modulestest.Request {
	return modulestest.Request{Method: http.MethodPost, Path: path, Token: token, Body: body}
}

func put(path, token string, body any) modulestest.Request {
	return modulestest.Request{Method: http.MethodPut, Path: path, Token: token, Body: body}
}

// requireStatus sends a request, and checks the status of its response.
func requireStatus(t *testing.T, n *modulestest.Node, status int, r modulestest.Request) modulestest.Reply {
	t.Helper()
	reply := n.Do(t, r)
	require.Equal(t, status, reply.Status, "%s %s %v: %s", r.Method, r.Path, r.Body, reply.Body)
	return reply
}

// requireJSON sends a request, and checks that it gets 200 with this body.
func requireJSON(t *testing.T, n *modulestest.Node, want string, r modulestest.Request) {
	t.Helper()
	require.JSONEq(t, want, string(requireStatus(t, n, http.StatusOK, r).Body))
}

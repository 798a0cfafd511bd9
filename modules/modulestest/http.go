package modulestest

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Request is a request to a node's public API.
type Request struct {
	Method, Path string
	// Token is sent in the Authorization header, with the gateway's scheme. Header has further headers.
	Token  string
	Header map[string]string
	// Body is sent as JSON. A string is sent unchanged, and nil sends no body.
	Body any
}

// Reply is a response of the public API.
type Reply struct {
	Status int
	Header http.Header
	Body   []byte
}

// Do sends a request to the node's public API.
func (n *Node) Do(t *testing.T, r Request) Reply {
	t.Helper()
	return n.do(t.Context(), t, r)
}

func (n *Node) do(ctx context.Context, t *testing.T, r Request) Reply {
	t.Helper()
	require.NotNil(t, n.API, "the node has no HTTP API: add gatewayfx.Module() to the modules of Start or Each")
	req := httptest.NewRequestWithContext(ctx, r.Method, r.Path, encodeBody(t, r.Body))
	if r.Body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if r.Token != "" {
		req.Header.Set("Authorization", n.API.Scheme()+" "+r.Token)
	}
	for name, value := range r.Header {
		req.Header.Set(name, value)
	}
	w := httptest.NewRecorder()
	n.API.ServeHTTP(w, req)
	return Reply{Status: w.Code, Header: w.Header(), Body: w.Body.Bytes()}
}

func encodeBody(t *testing.T, b any) io.Reader {
	t.Helper()
	switch b := b.(type) {
	case nil:
		return nil
	case string:
		return strings.NewReader(b)
	}
	raw, err := json.Marshal(b)
	require.NoError(t, err, "cannot encode Request.Body as JSON")
	return strings.NewReader(string(raw))
}

// OK fails the test unless the response has this status and is a JSON object with exactly these member names. It returns the object.
func (r Reply) OK(t *testing.T, status int, names ...string) map[string]any {
	t.Helper()
	require.Equal(t, status, r.Status, "wrong status in the response with the body: %s", r.Body)
	require.Equal(t, "application/json", r.Header.Get("Content-Type"), "wrong Content-Type in the response with the body: %s", r.Body)
	object := decodeObject(t, r.Body)
	HasNames(t, object, names...)
	return object
}

// Problem fails the test unless the response is a problem with this status and code. It returns the problem's members.
// In a program with its own error body, use [Reply.OK] with the error's status instead.
func (r Reply) Problem(t *testing.T, status int, code string) map[string]any {
	t.Helper()
	require.Equal(t, status, r.Status, "wrong status in the response with the body: %s", r.Body)
	require.Equal(t, "application/problem+json", r.Header.Get("Content-Type"),
		"not a problem document: %s\nIf the program has its own error body, check it with Reply.OK", r.Body)
	object := decodeObject(t, r.Body)
	require.Equal(t, code, object["code"], "wrong code in the problem: %s", r.Body)
	require.EqualValues(t, status, object["status"], "wrong status in the problem: %s", r.Body)
	require.NotEmpty(t, object["detail"], "the problem has no detail: %s", r.Body)
	require.NotEmpty(t, object["trace_id"], "the problem has no trace_id: %s", r.Body)
	return object
}

func decodeObject(t *testing.T, raw []byte) map[string]any {
	t.Helper()
	var object map[string]any
	require.NoError(t, json.Unmarshal(raw, &object), "the body is not a JSON object: %s", raw)
	return object
}

// HasNames requires a JSON object to have exactly these names.
func HasNames(t *testing.T, object any, names ...string) {
	t.Helper()
	fields, ok := object.(map[string]any)
	require.True(t, ok, "%v is not a JSON object", object)
	require.Equal(t, slices.Sorted(slices.Values(names)), slices.Sorted(maps.Keys(fields)), "the JSON object has other members than expected")
}

// Password is the password of every account that SignUp makes.
const Password = "correct horse battery"

const userRoutesHint = `SignUp and SignIn need the routes of the user module. With NoRoutes, call Register and Login of ` +
	`modulestest.Client[user.Service](n, "user", contract.Gateway)`

// SignUp makes an account through the API and signs it in. It needs the user module with its routes, and takes the time of two password
// hashes. In a program without those routes, call Register and Login of the user module's [Client] instead.
func (n *Node) SignUp(t *testing.T, email string) (id, token string) {
	t.Helper()
	id = n.postToUserModule(t, "/users", map[string]string{"name": "Ada", "email": email, "password": Password}, "id")
	return id, n.SignIn(t, email)
}

// SignIn returns a new access token for an account that SignUp made.
func (n *Node) SignIn(t *testing.T, email string) (token string) {
	t.Helper()
	return n.postToUserModule(t, "/sessions", map[string]string{"email": email, "password": Password}, "access_token")
}

// postToUserModule posts a body to a route of the user module, and returns one string member of the response.
func (n *Node) postToUserModule(t *testing.T, path string, body any, member string) string {
	t.Helper()
	reply := n.Do(t, Request{Method: http.MethodPost, Path: path, Body: body})
	require.Equal(t, http.StatusCreated, reply.Status, "POST %s: %s\n%s", path, reply.Body, userRoutesHint)
	value, ok := decodeObject(t, reply.Body)[member].(string)
	require.True(t, ok, "POST %s: the response has no string %q: %s", path, member, reply.Body)
	return value
}

package modulestest

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// Request is an HTTP request to a node's public API. Send it with [Node.Do].
type Request struct {
	Method, Path string
	// Token, if not empty, is sent in the Authorization header with the gateway's scheme. Header sets further headers.
	Token  string
	Header map[string]string
	// Body is encoded as JSON, except that a string is sent unchanged. So is a []byte if Header has a Content-Type other than JSON, as
	// for a raw upload. If Body is nil, the request has no body.
	Body any
	// Form, if it is not nil, is sent as the body, as a browser sends a form.
	Form url.Values
	// Jar keeps a browser's cookies: the request carries those that it has, and it stores those of the response. Make one with
	// [NewJar] for each visitor.
	Jar http.CookieJar
	// Files, if it is not nil, are uploaded as multipart/form-data, together with the fields of Form.
	Files []File
}

// NewJar returns an empty cookie jar, for Request.Jar.
func NewJar() http.CookieJar {
	jar, _ := cookiejar.New(nil) // it never fails
	return jar
}

// Reply is an HTTP response of a node's public API.
type Reply struct {
	Status int
	Header http.Header
	Body   []byte
}

// Do sends a request to the node's public API, and returns the response. The node must run the gateway. Do does not check the status:
// use [Reply.OK] or [Reply.Problem] for that.
func (n *Node) Do(t *testing.T, r Request) Reply {
	t.Helper()
	return n.do(t.Context(), t, r)
}

func (n *Node) do(ctx context.Context, t *testing.T, r Request) Reply {
	t.Helper()
	require.NotNil(t, n.API, "the node has no HTTP API: add gatewayfx.Module() to the modules of Start or Each")
	header := http.Header{}
	if r.Token != "" {
		header.Set("Authorization", n.API.Scheme()+" "+r.Token)
	}
	for name, value := range r.Header {
		header.Set(name, value)
	}
	req := httptest.NewRequestWithContext(ctx, r.Method, r.Path, nil)
	if body, contentType := encodeBody(t, r, header); contentType != "" {
		req = httptest.NewRequestWithContext(ctx, r.Method, r.Path, bytes.NewReader(body))
		req.Header.Set("Content-Type", contentType)
	}
	maps.Copy(req.Header, header)
	w, site := httptest.NewRecorder(), &url.URL{Scheme: "https", Host: req.Host, Path: req.URL.Path} // https, so that Secure cookies are sent too
	if r.Jar != nil {
		for _, cookie := range r.Jar.Cookies(site) {
			req.AddCookie(cookie)
		}
		defer func() { r.Jar.SetCookies(site, (&http.Response{Header: w.Header()}).Cookies()) }()
	}
	n.API.ServeHTTP(w, req)
	return Reply{Status: w.Code, Header: w.Header(), Body: w.Body.Bytes()}
}

// OK fails the test unless the response has the given status, and its body is a JSON object with exactly the given member names. It
// returns the decoded object.
func (r Reply) OK(t *testing.T, status int, names ...string) map[string]any {
	t.Helper()
	require.Equal(t, status, r.Status, "wrong status in the response with the body: %s", r.Body)
	require.Equal(t, "application/json", r.Header.Get("Content-Type"), "wrong Content-Type in the response with the body: %s", r.Body)
	object := decodeObject(t, r.Body)
	HasNames(t, object, names...)
	return object
}

// Problem fails the test unless the response is a problem document (RFC 9457) with the given status and code. It returns the decoded
// document. If the program has its own error body, use [Reply.OK] with the error's status instead.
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

// HasNames fails the test unless object is a decoded JSON object with exactly the given member names, in any order. Use it for the
// nested objects in the result of [Reply.OK].
func HasNames(t *testing.T, object any, names ...string) {
	t.Helper()
	fields, ok := object.(map[string]any)
	require.True(t, ok, "%v is not a JSON object", object)
	require.Equal(t, slices.Sorted(slices.Values(names)), slices.Sorted(maps.Keys(fields)), "the JSON object has other members than expected")
}

// Password is the password of every account that [Node.SignUp] and [Node.SignUpAs] create.
const Password = "correct horse battery"

const userRoutesHint = "SignUp and SignIn need the routes of the user module. With NoRoutes or a closed sign-up, use SignUpAs"

// SignUp creates an account through the public API and signs in. It returns the user's ID and an access token. It computes two
// password hashes, which is slow, so reuse the token where you can.
//
// The node must run the user module with its routes. In a program without those routes, or with a closed sign-up, use [Node.SignUpAs].
func (n *Node) SignUp(t *testing.T, email string) (id, token string) {
	t.Helper()
	id = n.postToUserModule(t, "/users", map[string]string{"name": "Ada", "email": email, "password": Password}, "id")
	return id, n.SignIn(t, email)
}

// SignUpAs creates an account with the given roles, and signs in. It returns the user's ID and an access token. A role is "admin", or one
// of userfx.Options.Roles.
//
// SignUpAs calls the user module as an operator would. So it also works without that module's routes, with a closed sign-up, and where
// only verified addresses may sign in.
func (n *Node) SignUpAs(t *testing.T, email string, roles ...string) (id, token string) {
	t.Helper()
	users := Client[user.Service](n, "user", contract.Gateway)
	account, err := users.Register(As(t, "modulestest", contract.RoleAdmin), user.RegisterRequest{Name: "Ada", Email: email, Password: Password})
	require.NoError(t, err, "cannot create the account %s", email)
	for _, role := range roles {
		if role == contract.RoleAdmin {
			_, err = Client[user.Service](n, "user", contract.Node).Promote(t.Context(), user.PromoteRequest{Email: email})
		} else {
			_, err = Client[user.Operators](n, "user", contract.Node).AssignRoles(t.Context(), user.AssignRolesRequest{Email: email, Add: []string{role}})
		}
		require.NoError(t, err, "cannot give the role %s: is it in userfx.Options.Roles?", role)
	}
	login := user.LoginRequest{Email: email, Password: Password}
	session, err := users.Login(t.Context(), login)
	if err != nil && status.From(err).Reason == "email_not_verified" {
		_, err = Client[user.MailAdmin](n, "user", contract.Node).MarkVerified(t.Context(), user.AddressRequest{Email: email})
		require.NoError(t, err, "cannot mark %s as verified", email)
		session, err = users.Login(t.Context(), login)
	}
	require.NoError(t, err, "cannot sign in as %s", email)
	return account.ID, session.AccessToken
}

// SignIn returns a new access token for an account that [Node.SignUp] has created.
func (n *Node) SignIn(t *testing.T, email string) (token string) {
	t.Helper()
	return n.postToUserModule(t, "/sessions", map[string]string{"email": email, "password": Password}, "access_token")
}

// postToUserModule posts a body to a route of the user module, and returns one string member of the response.
func (n *Node) postToUserModule(t *testing.T, path string, body any, responseField string) string {
	t.Helper()
	reply := n.Do(t, Request{Method: http.MethodPost, Path: path, Body: body})
	require.Equal(t, http.StatusCreated, reply.Status, "POST %s: %s\n%s", path, reply.Body, userRoutesHint)
	value, ok := decodeObject(t, reply.Body)[responseField].(string)
	require.True(t, ok, "POST %s: the response has no string %q: %s", path, responseField, reply.Body)
	return value
}

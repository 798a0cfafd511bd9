package main

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// sendFunc sends a request to a gateway.
type sendFunc func(method, path, token, body string) (status int, answer []byte)

// client calls the site's API. It is signed in if token is set.
type client struct {
	t     *testing.T
	send  sendFunc
	token string
}

// jsonResponse is a decoded response body.
type jsonResponse struct {
	t     *testing.T
	value any
}

// do sends a request such as "GET /tags" to the API below /api. It fails the test unless the response has the given status.
func (c client) do(status int, request string, body ...string) jsonResponse {
	c.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	got, text := c.send(method, "/api"+path, c.token, strings.Join(body, ""))
	require.Equal(c.t, status, got, "%s: %s", request, text)
	response := jsonResponse{t: c.t}
	if len(text) > 0 {
		require.NoError(c.t, json.Unmarshal(text, &response.value))
	}
	return response
}

// signUp creates a user with the password "correct horse", and returns a client that is signed in as that user.
func (c client) signUp(name string) client {
	c.t.Helper()
	c.token = c.do(201, "POST /users", `{"user":{"username":"`+name+`","email":"`+name+`@example.com","password":"correct horse"}}`).textAt("user.token")
	return c
}

// valueAt returns the value at a path such as articles.0.slug.
func (r jsonResponse) valueAt(path string) any {
	r.t.Helper()
	value := r.value
	for step := range strings.SplitSeq(path, ".") {
		switch in := value.(type) {
		case []any:
			i, err := strconv.Atoi(step)
			require.NoError(r.t, err)
			require.Less(r.t, i, len(in), path)
			value = in[i]
		default:
			require.Contains(r.t, in, step, path)
			value = in.(map[string]any)[step]
		}
	}
	return value
}

// textAt returns the value at a path as text: a string unchanged, and any other value as JSON.
func (r jsonResponse) textAt(path string) string {
	r.t.Helper()
	if s, ok := r.valueAt(path).(string); ok {
		return s
	}
	text, err := json.Marshal(r.valueAt(path))
	require.NoError(r.t, err)
	return string(text)
}

// requireFields checks values in the response. Its arguments alternate between a path and the text that is expected there.
func (r jsonResponse) requireFields(pairs ...string) jsonResponse {
	r.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		require.Equal(r.t, pairs[i+1], r.textAt(pairs[i]), pairs[i])
	}
	return r
}

package main

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// sender sends a request to a gateway.
type sender func(method, path, token, body string) (status int, answer []byte)

// client is a visitor of the site, who is signed in if token is set.
type client struct {
	t     *testing.T
	send  sender
	token string
}

// answer is a JSON document.
type answer struct {
	t     *testing.T
	value any
}

// do sends "METHOD /path" below /api, and requires the status.
func (c client) do(status int, request string, body ...string) answer {
	c.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	got, text := c.send(method, "/api"+path, c.token, strings.Join(body, ""))
	require.Equal(c.t, status, got, "%s: %s", request, text)
	a := answer{t: c.t}
	if len(text) > 0 {
		require.NoError(c.t, json.Unmarshal(text, &a.value))
	}
	return a
}

// signUp returns a new user, whose password is "correct horse".
func (c client) signUp(name string) client {
	c.t.Helper()
	c.token = c.do(201, "POST /users", `{"user":{"username":"`+name+`","email":"`+name+`@example.com","password":"correct horse"}}`).text("user.token")
	return c
}

// at returns the value at a path such as articles.0.slug.
func (a answer) at(path string) any {
	a.t.Helper()
	value := a.value
	for step := range strings.SplitSeq(path, ".") {
		switch in := value.(type) {
		case []any:
			i, err := strconv.Atoi(step)
			require.NoError(a.t, err)
			require.Less(a.t, i, len(in), path)
			value = in[i]
		default:
			require.Contains(a.t, in, step, path)
			value = in.(map[string]any)[step]
		}
	}
	return value
}

// text returns a string as it is, and any other value as JSON.
func (a answer) text(path string) string {
	a.t.Helper()
	if s, ok := a.at(path).(string); ok {
		return s
	}
	text, err := json.Marshal(a.at(path))
	require.NoError(a.t, err)
	return string(text)
}

// has requires pairs of a path and its text.
func (a answer) has(pairs ...string) answer {
	a.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		require.Equal(a.t, pairs[i+1], a.text(pairs[i]), pairs[i])
	}
	return a
}

package api_test

import (
	"bytes"
	"log/slog"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/user/userfx"
	"holon/transport/runtime/testkit/testenv"
)

func TestSessionRoutes(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var log bytes.Buffer
	n := modulestest.Start(t, modulestest.Strict, []modules.Module{gatewayfx.Module(), userfx.Module()},
		modulestest.Log(slog.New(slog.NewJSONHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))))
	secrets := []string{modulestest.Password, "battery staple"}
	send := func(method, path, token string, body any) modulestest.Reply {
		return n.Do(t, modulestest.Request{Method: method, Path: path, Token: token, Body: body})
	}
	tokens := func(r modulestest.Reply, status int) (access string, refresh object) {
		s := r.OK(t, status, sessionFields...)
		require.Equal(t, "no-store", r.Header.Get("Cache-Control"))
		secrets = append(secrets, s["access_token"].(string), s["refresh_token"].(string))
		return s["access_token"].(string), object{"refresh_token": s["refresh_token"]}
	}
	ada, phone := n.SignUp(t, "ada@example.com")
	_, stolen := tokens(send("POST", "/sessions", "", object{"email": "ada@example.com", "password": modulestest.Password}), http.StatusCreated)
	laptop, refresh := tokens(send("POST", "/sessions/refresh", "", stolen), http.StatusOK)

	items := get(t, n, "/sessions", laptop).OK(t, http.StatusOK, "items")["items"].([]any)
	require.Len(t, items, 2)
	modulestest.HasNames(t, items[0], "id", "current", "created_at", "used_at", "expires_at", "client")
	require.Equal(t, []any{true, false}, []any{items[0].(object)["current"], items[1].(object)["current"]})

	require.Equal(t, http.StatusNoContent, send("DELETE", "/sessions/current", phone, nil).Status)
	awaitStatus(t, n, "/sessions", phone, http.StatusUnauthorized)
	get(t, n, "/sessions", phone).Problem(t, http.StatusUnauthorized, "token_revoked")
	send("DELETE", "/sessions/"+items[1].(object)["id"].(string), laptop, nil).Problem(t, http.StatusNotFound, "session_not_found")

	path := "/users/" + ada + "/password"
	send("PUT", path, laptop, object{"current_password": "wrong", "password": "battery staple"}).Problem(t, http.StatusForbidden, "wrong_password")
	changed, next := tokens(send("PUT", path, laptop, object{"current_password": modulestest.Password, "password": "battery staple"}), http.StatusOK)
	send("POST", "/sessions/refresh", "", refresh).Problem(t, http.StatusUnauthorized, "invalid_refresh_token")
	awaitStatus(t, n, "/sessions", laptop, http.StatusUnauthorized)
	require.Len(t, get(t, n, "/sessions", changed).OK(t, http.StatusOK, "items")["items"], 1)

	_, refresh = tokens(send("POST", "/sessions/refresh", "", next), http.StatusOK)
	tokens(send("POST", "/sessions/refresh", "", refresh), http.StatusOK)
	tokens(send("POST", "/sessions/refresh", "", next), http.StatusOK) // this refresh was overtaken
	require.Contains(t, string(send("POST", "/sessions/refresh", "", object{}).Body), "the request has no refresh token")

	n.Stop()
	require.Contains(t, log.String(), "/sessions/refresh")
	for _, secret := range secrets {
		require.NotContains(t, log.String(), secret)
	}
}

package api_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/configs"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/web"
)

func TestGetUser(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, n *modulestest.Node) {
		ada, token := n.SignUp(t, "ada@example.com")
		_, admin := n.SignUpAs(t, "root@example.com", "admin")

		for who, token := range map[string]string{"itself": token, "an admin": admin} {
			t.Run("200 for "+who, func(t *testing.T) {
				reply := get(t, n, "/users/"+ada, token)
				got := reply.OK(t, http.StatusOK, profileFields...)
				require.Equal(t, ada, got["id"])
				require.Equal(t, `"v1"`, reply.Header.Get("ETag"))
				require.Empty(t, reply.Header.Values("Location"))
			})
		}
		t.Run("401 for nobody", func(t *testing.T) {
			reply := get(t, n, "/users/"+ada, "")
			reply.Problem(t, http.StatusUnauthorized, "unauthenticated")
			require.NotEmpty(t, reply.Header.Get("WWW-Authenticate"))
		})
		t.Run("403 for another, whether it exists or not", func(t *testing.T) {
			_, eve := n.SignUp(t, "eve@example.com")
			get(t, n, "/users/"+ada, eve).Problem(t, http.StatusForbidden, "permission_denied")
			get(t, n, "/users/nobody", eve).Problem(t, http.StatusForbidden, "permission_denied")
		})
		t.Run("404 for an admin", func(t *testing.T) {
			get(t, n, "/users/nobody", admin).Problem(t, http.StatusNotFound, "user_not_found")
		})
		t.Run("503 while the module is away", func(t *testing.T) {
			n.Withdraw("user")
			reply := get(t, n, "/users/"+ada, token)
			reply.Problem(t, http.StatusServiceUnavailable, "module_unavailable")
			require.Equal(t, "1", reply.Header.Get("Retry-After"))
			n.Serve("user")
			get(t, n, "/users/"+ada, token).OK(t, http.StatusOK, profileFields...)
		})
	})
}

func TestCurrentUser(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, n *modulestest.Node) {
		ada, token := n.SignUp(t, "ada@example.com")
		root, admin := n.SignUpAs(t, "root@example.com", "admin")
		withRoles := append([]string{"roles"}, profileFields...)

		reply := get(t, n, "/users/me", token)
		require.Equal(t, get(t, n, "/users/"+ada, token).OK(t, http.StatusOK, profileFields...), reply.OK(t, http.StatusOK, profileFields...))
		require.Equal(t, "no-store", reply.Header.Get("Cache-Control"))
		require.Equal(t, `"v1"`, reply.Header.Get("ETag"))
		got := get(t, n, "/users/me", admin).OK(t, http.StatusOK, withRoles...)
		require.Equal(t, root, got["id"])
		require.Equal(t, []any{"admin"}, got["roles"])
		get(t, n, "/users/me", "").Problem(t, http.StatusUnauthorized, "unauthenticated")

		key, err := modulestest.Client[user.Service](n, "user", contract.Node).
			CreateAPIKey(t.Context(), user.CreateAPIKeyRequest{Email: "ada@example.com", Name: "script", Scopes: []string{"module:user"}})
		require.NoError(t, err)
		require.Equal(t, ada, get(t, n, "/users/me", string(key.Text)).OK(t, http.StatusOK, profileFields...)["id"])

		// An account with the ID "me" stays readable for admins, and hidden from others.
		_, err = modulestest.Client[user.Importer](n, "user", contract.Node).
			ImportAccounts(t.Context(), user.ImportRequest{Accounts: []user.ImportedAccount{{ID: "me", Email: "me@example.com"}}})
		require.NoError(t, err)
		require.Equal(t, "me", get(t, n, "/users/me", admin).OK(t, http.StatusOK, append(profileFields, "has_no_password")...)["id"])
		require.Equal(t, ada, get(t, n, "/users/me", token).OK(t, http.StatusOK, profileFields...)["id"])
	})
}

func TestCurrentUserInABrowser(t *testing.T) {
	t.Parallel()
	gateway := gatewayfx.With(gatewayfx.Options{Cookie: web.Cookie{Name: "session"}, Identify: func(r *http.Request) (contract.Principal, error) {
		return contract.Principal{Subject: r.Header.Get("X-Visitor")}, nil
	}})
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{gateway, userfx.Module()})
	ada, _ := n.SignUpAs(t, "ada@example.com")
	jar := modulestest.NewJar()
	n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/sessions", Jar: jar,
		Body: map[string]string{"email": "ada@example.com", "password": modulestest.Password}})
	require.Equal(t, ada, n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/users/me", Jar: jar}).OK(t, http.StatusOK, profileFields...)["id"])

	n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/users/me", Header: map[string]string{"X-Visitor": "without-account"}}).
		Problem(t, http.StatusNotFound, "user_not_found")
}

func TestCurrentUserYieldsToTheProgramsRoute(t *testing.T) {
	t.Parallel()
	for path, id := range map[string]string{"/users/me": "own", "/profile": "get-current-user"} {
		own := modules.New(contract.Contract{Module: "profile", Major: 1}, modules.Routes(func(a *web.API) {
			web.Add(a, web.Route{Method: http.MethodGet, Path: path, ID: id, Access: web.Public},
				func(context.Context, *struct{}) (*web.JSON[string], error) { return web.Reply("own", nil) })
		}))
		n := modulestest.Start(t, modulestest.InProcess, []modules.Module{gatewayfx.Module(), userfx.Module(), own})
		require.JSONEq(t, `"own"`, string(get(t, n, path, "").Body))
	}
}

func TestDeleteUser(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, n *modulestest.Node) {
		ada, token := n.SignUp(t, "ada@example.com")
		remove := func(t *testing.T, etag string) modulestest.Reply {
			r := modulestest.Request{Method: http.MethodDelete, Path: "/users/" + ada, Token: token}
			if etag != "" {
				r.Header = map[string]string{"If-Match": etag}
			}
			return n.Do(t, r)
		}
		remove(t, `"v2"`).Problem(t, http.StatusPreconditionFailed, "precondition_failed")
		reply := remove(t, `"v1"`)
		require.Equal(t, http.StatusNoContent, reply.Status, "%s", reply.Body)
		require.Empty(t, reply.Body)
		require.Empty(t, reply.Header.Values("ETag"))
		_, token = n.SignUpAs(t, "root@example.com", "admin") // the deleted user's token may be revoked at any moment
		remove(t, "").Problem(t, http.StatusNotFound, "user_not_found")
		get(t, n, "/users/"+ada, token).Problem(t, http.StatusNotFound, "user_not_found")
	})
}

func TestListUsers(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, n *modulestest.Node) {
		ada, token := n.SignUp(t, "ada@example.com")
		root, admin := n.SignUpAs(t, "root@example.com", "admin")

		page := func(t *testing.T, query string) (ids []any, next string) {
			got := get(t, n, "/users"+query, admin).OK(t, http.StatusOK, "items", "next_cursor")
			for _, item := range got["items"].([]any) {
				if item.(object)["id"] == root {
					require.Equal(t, []any{"admin"}, item.(object)["roles"])
					delete(item.(object), "roles")
				}
				modulestest.HasNames(t, item, profileFields...)
				ids = append(ids, item.(object)["id"])
			}
			return ids, got["next_cursor"].(string)
		}
		ids, next := page(t, "")
		require.Equal(t, []any{ada, root}, ids)
		require.Empty(t, next, "there on the last page too, and empty")
		ids, next = page(t, "?limit=1")
		require.Equal(t, []any{ada}, ids)
		ids, next = page(t, "?limit=200&cursor="+next)
		require.Equal(t, []any{root}, ids)
		require.Empty(t, next)

		ids, _ = page(t, "?email=ADA@example.com")
		require.Equal(t, []any{ada}, ids)
		ids, _ = page(t, "?email=nobody@example.com")
		require.Empty(t, ids)

		get(t, n, "/users", token).Problem(t, http.StatusForbidden, "permission_denied")
		get(t, n, "/users", "").Problem(t, http.StatusUnauthorized, "unauthenticated")
		get(t, n, "/users?cursor=bad", admin).Problem(t, http.StatusUnprocessableEntity, "invalid_cursor")
		for _, query := range []string{"limit=0", "limit=201", "limit=x", "limit=-1", "sort=name"} {
			get(t, n, "/users?"+query, admin).Problem(t, http.StatusUnprocessableEntity, "invalid")
		}
	})
}

func TestSuspendUser(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, n *modulestest.Node) {
		ada, _ := n.SignUp(t, "ada@example.com")
		_, admin := n.SignUpAs(t, "root@example.com", "admin")
		suspension := func(method, id string) modulestest.Reply {
			return n.Do(t, modulestest.Request{Method: method, Path: "/users/" + id + "/suspension", Token: admin})
		}
		require.Equal(t, true, suspension(http.MethodPut, ada).OK(t, http.StatusOK, append([]string{"suspended"}, profileFields...)...)["suspended"])
		n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/sessions", Body: object{"email": "ada@example.com", "password": modulestest.Password}}).
			Problem(t, http.StatusForbidden, "account_suspended")
		suspension(http.MethodDelete, ada).OK(t, http.StatusOK, profileFields...)
		n.SignIn(t, "ada@example.com")
		suspension(http.MethodPut, "nobody").Problem(t, http.StatusNotFound, "user_not_found")
	})
}

func TestClosedSignUp(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, []modules.Module{gatewayfx.Module(), userfx.Module()}, func(t *testing.T, n *modulestest.Node) {
		operator := modulestest.Client[user.Importer](n, "user", contract.Node)
		_, err := operator.ImportAccounts(t.Context(), user.ImportRequest{Accounts: []user.ImportedAccount{{Email: "root@example.com", Roles: []string{"admin"}}}})
		require.NoError(t, err)
		_, err = operator.(user.Operators).AssignPassword(t.Context(), user.AssignPasswordRequest{Email: "root@example.com", Password: modulestest.Password})
		require.NoError(t, err)
		signUp := func(token string) modulestest.Reply {
			return n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/users", Token: token,
				Body: object{"name": "Ada", "email": "ada@example.com", "password": modulestest.Password}})
		}
		signUp("").Problem(t, http.StatusForbidden, "sign_up_closed")
		signUp(n.SignIn(t, "root@example.com")).OK(t, http.StatusCreated, profileFields...)
		signUp(n.SignIn(t, "ada@example.com")).Problem(t, http.StatusForbidden, "sign_up_closed")
	}, modulestest.AlsoOnPostgres(), modulestest.Settings("user", func(s *userfx.Settings) { s.SignUpClosed = configs.True }))
}

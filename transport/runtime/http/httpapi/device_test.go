package httpapi_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/web"
)

func TestDeviceCookie(t *testing.T) {
	t.Parallel()
	type input struct {
		Token string `path:"token"`
	}
	e := newTestAPI(t, func(a *web.API) {
		web.Add(a, web.Route{Method: http.MethodPost, Path: "/in/{token}", ID: "in", Access: web.Public, NeedsClient: true},
			func(ctx context.Context, in *input) (*web.JSON[string], error) {
				web.SetDeviceToken(ctx, in.Token)
				return web.Reply(web.DeviceTokenOf(ctx), nil)
			})
	})
	w := e.do(t, "POST", "/in/b.2", nil, "Cookie", "holon_device=a.1~b.1~c.1")
	require.JSONEq(t, `"a.1 b.1 c.1"`, w.Body.String())
	require.Equal(t, "holon_device=b.2~a.1~c.1; Path=/; Max-Age=31536000; HttpOnly; SameSite=Strict", w.Header().Get("Set-Cookie"))
	require.Equal(t, "b.2", w.Header().Get("Device-Token"), "a script must not get the tokens of other accounts")

	w = e.do(t, "POST", "/in/e.1", nil, "Cookie", "holon_device=a.1~b.1~c.1~d.1", "Device-Token", "x.1", "Origin", "https://shop.test")
	require.JSONEq(t, `"x.1"`, w.Body.String())
	require.Equal(t, "holon_device=e.1~a.1~b.1~c.1; Path=/; Max-Age=31536000; HttpOnly; Secure; SameSite=Strict", w.Header().Get("Set-Cookie"))
}

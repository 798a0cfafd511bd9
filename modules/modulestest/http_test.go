package modulestest_test

import (
	"context"
	"io"
	"mime/multipart"
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/configs"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/web"
)

// withRoutes returns a gateway, and a module with the given routes.
func withRoutes(routes func(*web.API)) []modules.Module {
	return []modules.Module{gatewayfx.Module(), modules.New(contract.Contract{Module: "desk", Major: 1}, modules.Routes(routes))}
}

func TestFilesAreUploadedWithTheForm(t *testing.T) {
	t.Parallel()
	var fields url.Values
	var got []modulestest.File
	n := modulestest.Start(t, modulestest.InProcess, withRoutes(func(a *web.API) {
		web.Add(a, web.Route{Method: http.MethodPost, Path: "/scans", ID: "upload", Access: web.Public},
			func(_ context.Context, in *struct{ RawBody multipart.Form }) (*struct{}, error) {
				fields = in.RawBody.Value
				for _, header := range in.RawBody.File["scan"] {
					file, err := header.Open()
					require.NoError(t, err)
					data, err := io.ReadAll(file)
					require.NoError(t, err)
					got = append(got, modulestest.File{Field: "scan", Name: header.Filename, ContentType: header.Header.Get("Content-Type"), Data: data})
				}
				return nil, nil
			})
	}))
	form := url.Values{"tag": {"a", "b"}}
	files := []modulestest.File{
		{Field: "scan", Name: `Müller "1".pdf`, ContentType: "application/pdf", Data: []byte("%PDF\x00\xff\r\n")},
		{Field: "scan", Name: "2", Data: []byte{}},
	}
	reply := n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/scans", Form: form, Files: files})
	require.Equal(t, http.StatusNoContent, reply.Status, "%s", reply.Body)
	require.Equal(t, form, fields)
	files[1].ContentType = "application/octet-stream"
	require.Equal(t, files, got)
}

func TestBytesAreRawUnlessTheTypeIsJSON(t *testing.T) {
	t.Parallel()
	var got string
	n := modulestest.Start(t, modulestest.InProcess, withRoutes(func(a *web.API) {
		web.Add(a, web.Route{Method: http.MethodPut, Path: "/scan", ID: "upload", Access: web.Public},
			func(_ context.Context, in *struct{ RawBody []byte }) (*struct{}, error) {
				got = string(in.RawBody)
				return nil, nil
			})
	}))
	for want, header := range map[string]map[string]string{"\x00\xff": {"content-type": "application/pdf"}, `"AP8="`: nil} {
		n.Do(t, modulestest.Request{Method: http.MethodPut, Path: "/scan", Header: header, Body: []byte{0, 255}})
		require.Equal(t, want, got)
	}
}

func TestSignUpAsNeedsNoRoutesAndNoOpenSignUp(t *testing.T) {
	t.Parallel()
	list := append(withRoutes(func(a *web.API) {
		web.Add(a, web.Route{Method: http.MethodGet, Path: "/principal", ID: "principal"},
			func(ctx context.Context, _ *struct{}) (*web.JSON[contract.Principal], error) {
				return web.Reply(contract.PrincipalOf(ctx), nil)
			})
	}), userfx.With(userfx.Options{NoRoutes: true, Roles: []string{"agent", "editor"}}))
	modulestest.Each(t, list, func(t *testing.T, n *modulestest.Node) {
		for email, roles := range map[string][]string{"ada@example.com": {"editor", "admin"}, "bob@example.com": {"agent"}} {
			id, token := n.SignUpAs(t, email, roles...)
			got := n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/principal", Token: token}).
				OK(t, http.StatusOK, "subject", "roles", "signed_in_at")
			require.Equal(t, id, got["subject"])
			require.ElementsMatch(t, roles, got["roles"])
		}
	}, modulestest.Settings("user", func(s *userfx.Settings) { s.SignUpClosed = configs.True }))
}

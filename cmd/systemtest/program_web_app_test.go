package systemtest

import (
	"bytes"
	"crypto/rand"
	"io"
	"mime/multipart"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/program"
	"holon/cmd/systemtest/testdata/gallery"
	"holon/modules"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/web"
)

// programWithGallery returns the tested program with a web application at /, and a second copy at /office/ that requires a sign-in.
func programWithGallery() program.Program {
	p := testedProgram
	p.Modules = kernel.OpenAll(append(standardModules(), modules.New(contract.Contract{Module: "gallery", Major: 1}, modules.About("pictures of everybody"),
		modules.Handler(modules.HTTP{
			Prefix: "/", Access: web.Public, Handler: gallery.New,
		})), modules.New(contract.Contract{Module: "office", Major: 1}, modules.About("for those who have signed in to holon"), modules.Handler(modules.HTTP{
		Prefix: "/office/", Strip: true, Handler: gallery.New,
	})))...)
	return p
}

// browser is an HTTP client that keeps cookies and follows redirects. page is the body of the last response.
type browser struct {
	t    *testing.T
	http http.Client
	base string
	page string
}

func newBrowser(t *testing.T, base string) *browser {
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	return &browser{t: t, http: http.Client{Jar: jar}, base: base}
}

func (b *browser) do(method, path, kind string, body io.Reader, headers ...string) *http.Response {
	b.t.Helper()
	r, err := http.NewRequestWithContext(b.t.Context(), method, b.base+path, body)
	require.NoError(b.t, err)
	r.Header.Set("Accept", "text/html,application/xhtml+xml,*/*;q=0.8")
	if method == http.MethodPost {
		r.Header.Set("Content-Type", kind)
		r.Header.Set("Origin", b.base)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	resp, err := b.http.Do(r)
	require.NoError(b.t, err)
	page, err := io.ReadAll(resp.Body)
	require.NoError(b.t, err)
	require.NoError(b.t, resp.Body.Close())
	b.page = string(page)
	return resp
}

func (b *browser) get(path string, headers ...string) *http.Response {
	b.t.Helper()
	return b.do(http.MethodGet, path, "", nil, headers...)
}

func (b *browser) postForm(path string, fields url.Values) *http.Response {
	b.t.Helper()
	return b.do(http.MethodPost, path, "application/x-www-form-urlencoded", bytes.NewBufferString(fields.Encode()))
}

func (b *browser) upload(name string, data []byte) *http.Response {
	b.t.Helper()
	var form bytes.Buffer
	w := multipart.NewWriter(&form)
	part, err := w.CreateFormFile("picture", name)
	require.NoError(b.t, err)
	_, err = part.Write(data)
	require.NoError(b.t, err)
	require.NoError(b.t, w.Close())
	return b.do(http.MethodPost, "/pictures", w.FormDataContentType(), &form)
}

// TestGallery checks that a web application with forms, uploads and static files works with default settings, beside the gateway and
// on its own node.
func TestGallery(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	path, err := exec.LookPath("holon-gallery")
	require.NoError(t, err)
	for _, groups := range []string{"gateway,order,registry,user,gallery,office", "gateway,order,registry,user gallery,office"} {
		t.Run(groups, func(t *testing.T) {
			t.Parallel()
			checkGallery(t, newBrowser(t, startGroups(t, path, strings.Fields(groups))[0].URL))
		})
	}
}

func checkGallery(t *testing.T, b *browser) {
	require.Equal(t, 200, b.get("/").StatusCode)
	require.Contains(t, b.page, "Sign in</a> to add a picture")

	require.Equal(t, "/login", b.upload("early.png", []byte("x")).Request.URL.Path, "who has not signed in is led there")
	require.Equal(t, 401, b.postForm("/login", url.Values{"name": {"Ada"}, "password": {"guess"}}).StatusCode)
	require.Contains(t, b.page, "not the password")
	resp := b.postForm("/login", url.Values{"name": {"Ada"}, "password": {"open sesame"}})
	require.Equal(t, "/", resp.Request.URL.Path)
	require.Contains(t, b.page, "Hello, Ada.")

	data := make([]byte, 3<<20)
	_, err := rand.Read(data)
	require.NoError(t, err)
	resp = b.upload("sea.png", data)
	require.Equal(t, 200, resp.StatusCode, b.page)
	require.Equal(t, "/pictures/sea.png", resp.Request.URL.Path)
	require.Equal(t, "image/png", resp.Header.Get("Content-Type"))
	if b.page != string(data) { // not require.Equal, which would print 3 MB
		require.Fail(t, "the picture is another")
	}

	require.Equal(t, 413, b.upload("sky.png", make([]byte, 33<<20)).StatusCode)
	require.Contains(t, b.page, "gateway.max_upload")

	resp = b.get("/pictures/sea.png", "Range", "bytes=100-199")
	require.Equal(t, 206, resp.StatusCode)
	require.Equal(t, "bytes 100-199/3145728", resp.Header.Get("Content-Range"))
	require.Equal(t, string(data[100:200]), b.page)
	require.Equal(t, 304, b.get("/pictures/sea.png", "If-Modified-Since", resp.Header.Get("Last-Modified")).StatusCode)
	resp = b.do(http.MethodHead, "/pictures/sea.png", "", nil)
	require.EqualValues(t, len(data), resp.ContentLength)
	require.Empty(t, b.page)

	resp = b.get("/static/site.css", "Accept-Encoding", "gzip")
	require.Equal(t, "text/css; charset=utf-8", resp.Header.Get("Content-Type"))
	require.Equal(t, "gzip", resp.Header.Get("Content-Encoding"))
	require.Equal(t, "\x1f\x8b", b.page[:2])
	require.Equal(t, 404, b.get("/nothing").StatusCode)
	require.Contains(t, b.page, "404 page not found", "the application's own")

	require.Equal(t, 403, b.do(http.MethodPost, "/logout", "", nil, "Origin", "http://elsewhere.example").StatusCode, "the application sees its own host")
	require.Equal(t, "/login", b.postForm("/logout", nil).Request.URL.Path)
	b.get("/")
	require.Contains(t, b.page, "Sign in</a>")

	ada := &apiClient{t: t, url: b.base}
	ada.register("ada@example.com") // the routes of holon's modules still work
	ada.expect(200, "GET", "/office/", "")
	require.Equal(t, 401, b.get("/office/").StatusCode)
	require.Contains(t, b.page, "Access: web.Public")
	require.Equal(t, 400, b.get("/", "Connection", "Upgrade", "Upgrade", "websocket").StatusCode)
	require.Contains(t, b.page, "Upgrades: true")
	require.Equal(t, 200, b.get("/docs").StatusCode)
	require.Contains(t, b.page, "openapi.json")
}

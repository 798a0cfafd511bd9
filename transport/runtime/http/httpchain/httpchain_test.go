package httpchain_test

import (
	"bytes"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/http/httpchain"
)

// TestUploadsAreRemoved parses a form on a copy of the request, of which the server knows nothing.
func TestUploadsAreRemoved(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	parse := func(r *http.Request) {
		require.NoError(t, r.ParseMultipartForm(1))
		files, err := os.ReadDir(dir)
		require.NoError(t, err)
		require.Len(t, files, 1)
	}
	for _, inMiddleware := range []bool{false, true} {
		var body bytes.Buffer
		form := multipart.NewWriter(&body)
		file, err := form.CreateFormFile("file", "a.txt")
		require.NoError(t, err)
		_, err = file.Write([]byte("more than a byte"))
		require.NoError(t, err)
		require.NoError(t, form.Close())
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", &body)
		r.Header.Set("Content-Type", form.FormDataContentType())

		copying := func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if inMiddleware {
					parse(r)
					defer parse(r) // the file is still there after the handler
				}
				next.ServeHTTP(w, r.WithContext(r.Context()))
			})
		}
		handler := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { parse(r) })
		httpchain.Wrap(handler, []func(http.Handler) http.Handler{copying}).ServeHTTP(httptest.NewRecorder(), r)
		files, err := os.ReadDir(dir)
		require.NoError(t, err)
		require.Empty(t, files)
	}
}

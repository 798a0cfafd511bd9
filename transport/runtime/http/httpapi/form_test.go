package httpapi_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/stretchr/testify/require"

	"holon/transport/web"
)

type uploadIn struct {
	RawBody huma.MultipartFormFiles[struct {
		File  huma.FormFile `form:"file"`
		Title string        `form:"title" maxLength:"5"`
	}]
}

func formAPI(t testing.TB) *testAPI {
	return newTestAPI(t, func(a *web.API) {
		upload := public("POST", "/files")
		upload.MaxBody, upload.Keyed = 3<<20, true
		web.Add(a, upload, func(ctx context.Context, in *uploadIn) (*textOut, error) {
			if once := web.OnceOf(ctx); once.Key != "" {
				return &textOut{fmt.Sprintf("%x", once.Fingerprint)}, nil
			}
			content, err := io.ReadAll(in.RawBody.Data().File)
			return &textOut{fmt.Sprintf("%s %x", in.RawBody.Data().Title, sha256.Sum256(content))}, err
		})
		web.Add(a, public("POST", "/form"), func(_ context.Context, in *struct {
			RawBody huma.MultipartFormFiles[struct {
				Age int `form:"age" minimum:"1"`
			}]
		}) (*textOut, error) {
			return &textOut{fmt.Sprint(in.RawBody.Data().Age)}, nil
		})
		web.Add(a, public("POST", "/any"), func(_ context.Context, in *struct{ RawBody multipart.Form }) (*textOut, error) {
			return &textOut{fmt.Sprint(len(in.RawBody.File["file"]))}, nil
		})
		raw := public("PUT", "/raw")
		raw.MaxBody = 2 << 20
		web.Add(a, raw, func(_ context.Context, in *struct{ RawBody []byte }) (*textOut, error) {
			return &textOut{fmt.Sprint(len(in.RawBody))}, nil
		})
	})
}

// formOf encodes a title and files, with a new boundary each time.
func formOf(t testing.TB, title string, files ...string) (body, contentType string) {
	var b bytes.Buffer
	w := multipart.NewWriter(&b)
	require.NoError(t, w.WriteField("title", title))
	for _, content := range files {
		part, err := w.CreateFormFile("file", "a.bin")
		require.NoError(t, err)
		_, _ = io.WriteString(part, content)
	}
	require.NoError(t, w.Close())
	return b.String(), w.FormDataContentType()
}

// TestUploads is not parallel, since it sets TMPDIR.
func TestUploads(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	e := formAPI(t)
	large := strings.Repeat("\xff", 2<<20)
	send := func(path, title string, files ...string) (int, string) {
		body, contentType := formOf(t, title, files...)
		w := e.do(t, "POST", path, io.MultiReader(textBody(body)), "Content-Type", contentType) // of unknown length
		left, err := os.ReadDir(dir)
		require.NoError(t, err)
		require.Empty(t, left, "temporary files")
		return w.Code, w.Body.String()
	}
	for _, c := range []struct {
		path, title string
		files       []string
		status      int
		says        string
	}{
		{"/files", "a", []string{"small"}, 200, fmt.Sprintf("a %x", sha256.Sum256([]byte("small")))},
		{"/files", "a", []string{large}, 200, fmt.Sprintf("a %x", sha256.Sum256([]byte(large)))},
		{"/files", "a", []string{large, large}, 413, "over 3145728 bytes"},
		{"/files", "too long", []string{large}, 422, "form.title"},
		{"/files", "\xff", []string{large}, 400, "not_utf8"},
		{"/files", "a", nil, 422, "File required"},
		{"/any", "a", []string{large}, 413, "over 1048576 bytes"},
		{"/any", "a", make([]string, 100), 200, `"100"`},
		{"/any", "a", make([]string, 101), 413, "over 100 files"},
	} {
		code, body := send(c.path, c.title, c.files...)
		require.Equal(t, c.status, code, body)
		require.Contains(t, body, c.says)
	}

	t.Setenv("TMPDIR", filepath.Join(dir, "missing"))
	code, _ := send("/files", "a", large)
	require.Equal(t, http.StatusInternalServerError, code)
	require.Contains(t, e.log.String(), "set TMPDIR")
}

func TestFormsAndRawBodies(t *testing.T) {
	t.Parallel()
	e := formAPI(t)
	const urlencoded = "application/x-www-form-urlencoded"
	require.JSONEq(t, `"36"`, e.do(t, "POST", "/form", textBody("age=36"), "Content-Type", urlencoded).Body.String())
	e.refused(t, 422, "POST", "/form", textBody("age=0"), "Content-Type", urlencoded)
	e.refused(t, 400, "POST", "/form", textBody("age=%zz"), "Content-Type", urlencoded)
	require.Contains(t, e.refused(t, 415, "POST", "/files", textBody("{}"), "Content-Type", "application/json").Hint, "-F")
	e.refused(t, 415, "POST", "/files", nil)
	body, contentType := formOf(t, "a", "content")
	e.refused(t, 400, "POST", "/files", textBody(body), "Content-Type", "multipart/form-data")
	e.refused(t, 400, "POST", "/files", textBody(body[:len(body)-20]), "Content-Type", contentType)
	require.Equal(t, "not_utf8", e.refused(t, 400, "POST", "/files", textBody(strings.Replace(body, "a.bin", "\xe4.bin", 1)), "Content-Type", contentType).Code)
	asFile := strings.Replace(body, `name="title"`, `name="title"; filename="t"`, 1)
	require.Equal(t, "form.title", e.refused(t, 422, "POST", "/files", textBody(asFile), "Content-Type", contentType).Errors[0].Location)

	require.JSONEq(t, `"2097152"`, e.do(t, "PUT", "/raw", bytes.NewReader(make([]byte, 2<<20))).Body.String())
	e.refused(t, 413, "PUT", "/raw", bytes.NewReader(make([]byte, 2<<20+1)))

	fingerprint := func(title, content string) string {
		body, contentType := formOf(t, title, content)
		return e.do(t, "POST", "/files", textBody(body), "Content-Type", contentType, "Idempotency-Key", "k").Body.String()
	}
	first := fingerprint("a", "x")
	require.Equal(t, first, fingerprint("a", "x"), "a retry has another boundary")
	require.NotEqual(t, fingerprint("a", "x"), fingerprint("a", "y"))
	require.NotEqual(t, fingerprint("a", "x"), fingerprint("b", "x"))
}

// TestSlowUploads may take longer than the route's timeout, but may not stall.
func TestSlowUploads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := formAPI(t)
		s, p := serve(t, e, e.limits)
		defer stop(t, s)
		body, contentType := formOf(t, "a", strings.Repeat("x", 400<<10))
		head := fmt.Sprintf("POST /files HTTP/1.1\r\nHost: x\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n", contentType, len(body))
		c := p.dial(t)
		c.send(head)
		for remainder := body; remainder != ""; remainder = remainder[min(8<<10, len(remainder)):] {
			<-time.After(time.Second)
			c.send(remainder[:min(8<<10, len(remainder))])
		}
		r, _ := c.receive()
		require.Equal(t, http.StatusOK, r.StatusCode)
		c.send(head + body[:1000])
		r, _ = c.receive()
		require.Equal(t, http.StatusRequestTimeout, r.StatusCode)
		require.NoError(t, c.Close())
	})
}

func TestFormsAsBrowsersSendThem(t *testing.T) {
	t.Parallel()
	type fields struct {
		Agree    bool      `form:"agree"`
		Toppings []string  `form:"topping"`
		Age      *int      `form:"age" minimum:"1"`
		Size     int       `form:"size" enum:"1,2" default:"1"`
		Day      time.Time `form:"day" format:"date" required:"false"`
		Note     string    `form:"note"`
	}
	e := newEcho[struct {
		RawBody huma.MultipartFormFiles[fields]
	}](t, "POST", "/orders")
	for body, want := range map[string]fields{
		"note=a%0D%0Ab&age=&day=": {Size: 1, Note: "a\r\nb"},
		"note=a&agree=on&topping=&topping=x%2Cy&age=7&size=2&day=2027-03-01": {true, []string{"x,y"}, new(7), 2, time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC), "a"},
	} {
		require.Equal(t, want, *e.input(t, "POST", "/orders", body, "Content-Type", formType).RawBody.Data(), body)
	}
	for body, location := range map[string]string{"note=": "form.note", "note=a&size=3": "form.size", "note=a%00": "form.note", "note=a&age=0": "form.age"} {
		require.Equal(t, location, e.invalid(t, "POST", "/orders", body, "Content-Type", formType).Location, body)
	}
	require.Contains(t, string(e.Document()), `"required": [
                  "note"
                ]`)
}

func TestUploadHasADeclaredType(t *testing.T) {
	t.Parallel()
	e := newEcho[struct {
		RawBody huma.MultipartFormFiles[struct {
			Text   huma.FormFile   `form:"text" contentType:"text/plain" required:"false"`
			Photos []huma.FormFile `form:"photo" contentType:"image/*" required:"false" maxItems:"1"`
		}]
	}](t, "POST", "/files")
	const contentType = "multipart/form-data; boundary=x"
	part := func(name, filename, mediaType string) string {
		return fmt.Sprintf("--x\r\nContent-Disposition: form-data; name=%q; filename=%q\r\nContent-Type: %s\r\n\r\n\r\n--x--\r\n", name, filename, mediaType)
	}
	require.True(t, e.input(t, "POST", "/files", part("text", "a", "Text/Plain; charset=utf-8"), "Content-Type", contentType).RawBody.Data().Text.IsSet)
	require.Len(t, e.input(t, "POST", "/files", part("photo", "a", "image/png"), "Content-Type", contentType).RawBody.Data().Photos, 1)
	notChosen := part("text", "", "application/octet-stream")
	require.False(t, e.input(t, "POST", "/files", notChosen, "Content-Type", contentType).RawBody.Data().Text.IsSet)

	require.Equal(t, "text", e.invalid(t, "POST", "/files", part("text", "a", "text/html"), "Content-Type", contentType).Location)
	require.Equal(t, "photo[0]", e.invalid(t, "POST", "/files", part("photo", "a", "image/png,text/html"), "Content-Type", contentType).Location)
	two := strings.TrimSuffix(part("photo", "a", "image/png"), "--x--\r\n") + part("photo", "b", "image/png")
	require.Equal(t, "expected array length <= 1", e.invalid(t, "POST", "/files", two, "Content-Type", contentType).Message)
	require.Contains(t, e.invalid(t, "POST", "/files", "text=plan.txt", "Content-Type", formType).Message, "expected a file")
}

package web

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"syscall"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/internal/httpserver"
	"holon/transport/status"
	"holon/transport/web/internal/binding"
	"holon/transport/web/internal/jsonbody"
)

// bodyReader reads request bodies within their limits.
type bodyReader struct {
	// defaultLimit is Limits.MaxBody.
	defaultLimit int64
	schemas      huma.Registry
	metrics      *serverMetrics
}

// rawBodyKey holds the body as it was sent, for an input that has both Body and RawBody. A signature is over those bytes.
type rawBodyKey struct{}

// readAndNormalize returns the body as it was sent, and leaves in the request what huma is to read.
func (b *bodyReader) readAndNormalize(r *http.Request, route Route, op *huma.Operation) ([]byte, error) {
	body, err := b.readAll(r, route.MaxBody)
	normalized := body
	if err == nil && route.takesJSON {
		normalized, err = jsonbody.Normalize(body)
	}
	if err != nil {
		return nil, err
	}
	if route.takesJSON && route.Lenient {
		normalized = jsonbody.WithoutUnknown(normalized, jsonbody.Schema(op), b.schemas)
	}
	r.Body = io.NopCloser(bytes.NewReader(normalized))
	normalizeContentType(r.Header)
	return body, nil
}

// readAll reads a whole body within the limit. Its error is os.ErrDeadlineExceeded for one that does not come.
func (b *bodyReader) readAll(r *http.Request, limit int64) ([]byte, error) {
	if r.ContentLength > limit {
		return nil, b.tooLargeError(limit) // unread, and a client that waits for 100 Continue does not even send it
	}
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, limit))
	if err != nil {
		return nil, b.readError(err, limit)
	}
	return body, nil
}

// readError explains why reading a body within a limit failed. It keeps os.ErrDeadlineExceeded.
func (b *bodyReader) readError(err error, limit int64) error {
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok && tooLarge.Limit == limit {
		return b.tooLargeError(limit)
	} else if ok { // the limit of a middleware
		return status.New(status.TooLarge, "", "the request body is over %d bytes", tooLarge.Limit)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	return status.New(status.Malformed, "", "the request body could not be read")
}

func (b *bodyReader) tooLargeError(limit int64) error {
	b.metrics.countRefusal(limitBody)
	setting := "gateway.max_body"
	if limit != b.defaultLimit {
		setting = "the MaxBody of this route"
	}
	return status.New(status.TooLarge, "", "the request body is over %d bytes", limit).With(status.DetailHint, "the limit is "+setting)
}

// explainEncoding turns the error of a malformed body into 415 if the body is compressed. The header alone is no reason to refuse a
// request: some clients put a character set there, and a middleware may have decompressed the body.
func explainEncoding(r *http.Request, err error) error {
	if coding := r.Header.Get("Content-Encoding"); coding == "" || coding == "identity" || status.From(err).Code != status.Malformed {
		return err
	}
	p := newProblem(r.Context(), http.StatusUnsupportedMediaType, "this route does not accept the request's Content-Encoding")
	p.Hint = "send the body uncompressed, and without that header"
	p.GetHeaders().Set("Accept-Encoding", "identity")
	return p
}

// normalizeContentType leaves of the content type what formats are found by: "Application/JSON ; charset=utf-8" is JSON.
func normalizeContentType(h http.Header) {
	given := h.Get("Content-Type")
	if given == "" || given == jsonbody.MediaType {
		return
	}
	if mediaType, _, err := mime.ParseMediaType(given); err == nil && !strings.HasPrefix(mediaType, "multipart/") { // that needs its boundary
		h.Set("Content-Type", mediaType)
	}
}

// BodyTimedOut reports whether a request has ended because its body stopped, or only trickled. Its context has ended too, and reading
// fails with os.ErrDeadlineExceeded.
func BodyTimedOut(r *http.Request) bool {
	x := httpserver.Of(r.Context())
	return x != nil && x.EndedBy(httpserver.SlowBody)
}

// WriteBodyTimeout answers such a request.
func WriteBodyTimeout(w http.ResponseWriter, r *http.Request) {
	rule := "it may pause for " + httpserver.MaxBodyStall.String() + " and must average " + formatBytes(httpserver.MinBytesPerSecond) + " a second"
	if x := httpserver.Of(r.Context()); x != nil && x.IsStreaming() {
		rule = "each chunk may take " + httpserver.StreamChunkTimeout.String()
	}
	WriteRefusal(w, r, http.StatusRequestTimeout, "request_timeout", "the request body did not arrive in time: "+rule)
}

const (
	// maxFormMemory is how many bytes of a form's files stay in memory; the others go to a temporary file.
	maxFormMemory = 1 << 20
	// maxFormText is what multipart.Reader.ReadForm allows for the fields that are not files.
	maxFormText = 10 << 20
	// maxFormFiles limits the files of a form, since each takes file descriptors.
	maxFormFiles = 100
)

// readForm reads a whole form, of either media type, within the limit. The caller passes it to removeForm.
func (b *bodyReader) readForm(r *http.Request, limit int64) (*multipart.Form, error) {
	mediaType, params, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	switch {
	case mediaType == binding.URLEncodedType:
		body, err := b.readAll(r, min(limit, maxFormText))
		if err != nil {
			return nil, err
		}
		form := new(multipart.Form)
		if form.Value, err = url.ParseQuery(escapeSemicolons(string(body))); err != nil {
			return nil, status.New(status.Malformed, "", "the request body is not a URL-encoded form")
		}
		return form, validateForm(form)
	case mediaType != binding.MultipartType:
		return nil, newProblem(r.Context(), http.StatusUnsupportedMediaType, "this route does not accept the request's content type").
			withHint("send a form with Content-Type: multipart/form-data (curl: -F name=value -F file=@PATH)")
	case params["boundary"] == "":
		return nil, status.New(status.Malformed, "", "the request's Content-Type has no boundary").
			With(status.DetailHint, "do not set the header by hand: the client that encodes the form adds it")
	case r.ContentLength > limit:
		return nil, b.tooLargeError(limit)
	}
	body := http.MaxBytesReader(nil, r.Body, limit)
	form, err := multipart.NewReader(body, params["boundary"]).ReadForm(maxFormMemory)
	if err != nil {
		return nil, b.formError(err, body, limit)
	}
	if _, err = io.Copy(io.Discard, body); err != nil { // the epilogue
		err = b.readError(err, limit)
	} else {
		err = validateForm(form)
	}
	if err != nil {
		removeForm(form)
		return nil, err
	}
	return form, nil
}

// formError explains why a form could not be read. The multipart reader does not pass on all errors of the body, but the body, which is an
// http.MaxBytesReader, repeats the error that ended it.
func (b *bodyReader) formError(err error, body io.Reader, limit int64) error {
	_, onDisk := errors.AsType[*fs.PathError](err)
	switch _, ended := body.Read(nil); {
	case ended != nil && ended != io.EOF:
		return b.readError(ended, limit)
	case errors.Is(err, multipart.ErrMessageTooLarge):
		return status.New(status.TooLarge, "", "the form has over 1000 parts, or over %s in fields that are not files", formatBytes(maxFormText))
	case errors.Is(err, syscall.ENOSPC):
		return status.New(status.StorageFull, "", "the gateway has no disk space for the upload").WithCause(err)
	case onDisk:
		return status.Wrap(fmt.Errorf("store an upload: %w; set TMPDIR to a writable directory", err))
	}
	return status.New(status.Malformed, "", "the request body is not a complete multipart form")
}

func validateForm(form *multipart.Form) error {
	files := 0
	for name, list := range form.File {
		files += len(list)
		if slices.ContainsFunc(list, func(f *multipart.FileHeader) bool { return !utf8.ValidString(f.Filename) }) {
			return status.New(status.Malformed, "not_utf8", "the name of a file in the field %.100q is not UTF-8", name)
		}
	}
	if files > maxFormFiles {
		return status.New(status.TooLarge, "", "the form has over %d files", maxFormFiles)
	}
	for name, values := range form.Value {
		if !utf8.ValidString(name) || slices.ContainsFunc(values, func(v string) bool { return !utf8.ValidString(v) }) {
			return status.New(status.Malformed, "not_utf8", "the field %.100q is not UTF-8", name).
				With(status.DetailHint, "send binary data as a file, with a filename")
		}
	}
	return nil
}

// removeForm deletes a form's temporary file. It empties the file first: huma leaves it open, which would keep its disk space in use until
// the next garbage collection.
func removeForm(form *multipart.Form) {
	for _, list := range form.File {
		for _, header := range list {
			f, err := header.Open()
			if err != nil {
				continue // the handler has moved it
			}
			var at io.ReaderAt = f
			if section, ok := f.(interface {
				Outer() (io.ReaderAt, int64, int64)
			}); ok {
				at, _, _ = section.Outer()
			}
			if file, ok := at.(*os.File); ok {
				_ = os.Truncate(file.Name(), 0) // removing it frees the space too, only later
			}
			_ = f.Close() // nothing was written
		}
	}
	_ = form.RemoveAll() // the system's cleaning of its temporary directory is all that is left
}

// formDigest stands for a form in the fingerprint of a request. The bytes of the body would not do: each attempt has a new boundary.
func formDigest(form *multipart.Form) ([]byte, error) {
	sum := sha256.New()
	_, _ = io.WriteString(sum, url.Values(form.Value).Encode()) // a hash does not fail
	for _, name := range slices.Sorted(maps.Keys(form.File)) {
		for _, header := range form.File[name] {
			_, _ = fmt.Fprintf(sum, "\n%q %q %d\n", name, header.Filename, header.Size)
			f, err := header.Open()
			if err != nil {
				return nil, fmt.Errorf("open an upload: %w", err)
			}
			_, err = io.Copy(sum, f)
			if err = errors.Join(err, f.Close()); err != nil {
				return nil, fmt.Errorf("read an upload: %w", err)
			}
		}
	}
	return sum.Sum(nil), nil
}

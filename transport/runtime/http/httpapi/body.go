package httpapi

import (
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
	"syscall"
	"unicode/utf8"

	"holon/transport/runtime/http/binding"
	"holon/transport/runtime/http/httpchain"
	"holon/transport/runtime/http/httpserver"
	"holon/transport/status"
)

// bodyReader reads request bodies and forms within a size limit, and converts failures into errors for the client.
type bodyReader struct {
	// defaultLimit is the API's default limit on a body's size, Limits.MaxBody. It is used only to name the right setting in the error
	// for a body that is too large.
	defaultLimit int64
	metrics      *serverMetrics
}

// readAll reads a whole body of at most limit bytes. It returns os.ErrDeadlineExceeded if the body does not arrive in time.
func (b *bodyReader) readAll(r *http.Request, limit int64) ([]byte, error) {
	if r.ContentLength > limit {
		return nil, b.tooLargeError(limit) // without reading, so a client that waits for 100 Continue never sends the body
	}
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, limit))
	if err != nil {
		return nil, b.readError(err, limit)
	}
	return body, nil
}

// readError converts an error from reading a body into an error for the client. It returns os.ErrDeadlineExceeded unchanged.
func (b *bodyReader) readError(err error, limit int64) error {
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok && tooLarge.Limit == limit {
		return b.tooLargeError(limit)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	return unreadableBodyError(err)
}

// unreadableBodyError returns the client's error for a body that has broken off, or has exceeded a limit of a middleware or a handler.
func unreadableBodyError(err error) error {
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return status.New(status.TooLarge, "", "the request body is over %d bytes", tooLarge.Limit)
	}
	return status.New(status.Malformed, "", "the request body could not be read")
}

// isClientsBodyError reports whether a handler's error comes from reading the body of r.
func isClientsBodyError(r *http.Request, err error) bool {
	_, isTooLarge := errors.AsType[*http.MaxBytesError](err)
	return isTooLarge || httpchain.IsBodyError(r.Context(), err)
}

// tooLargeError counts a body that exceeds the limit, and returns the error for the client.
func (b *bodyReader) tooLargeError(limit int64) error {
	b.metrics.countRefusal(limitBody)
	setting := "gateway.max_body"
	if limit != b.defaultLimit {
		setting = "the MaxBody of this route"
	}
	return status.New(status.TooLarge, "", "the request body is over %d bytes", limit).With(status.DetailHint, "the limit is "+setting)
}

// explainCompressedBody replaces the error for a malformed body with 415 if the request has a Content-Encoding. A request is not
// refused for that header alone: some clients put a character set there, and a middleware may have decompressed the body.
func explainCompressedBody(r *http.Request, err error) error {
	refusal, _ := errors.AsType[*binding.Refusal](err)
	isMalformed := status.From(err).Code == status.Malformed || (refusal != nil && refusal.Status == http.StatusBadRequest)
	if coding := r.Header.Get("Content-Encoding"); coding == "" || coding == "identity" || !isMalformed {
		return err
	}
	p := newProblem(r.Context(), http.StatusUnsupportedMediaType, "this route does not accept the request's Content-Encoding")
	p.Hint = "send the body uncompressed, and without that header"
	p.GetHeaders().Set("Accept-Encoding", "identity")
	return p
}

// BodyTimedOut reports whether a request has ended because its body stalled or arrived too slowly. The request's context has then
// ended too, and reading the body fails with os.ErrDeadlineExceeded.
func BodyTimedOut(r *http.Request) bool {
	x := httpserver.ExchangeOf(r.Context())
	return x != nil && x.WasAbortedFor(httpserver.SlowBody)
}

// WriteBodyTimeout sends 408 for a request whose body did not arrive in time.
func WriteBodyTimeout(w http.ResponseWriter, r *http.Request) {
	rule := "it may pause for " + httpserver.MaxBodyStall.String() + " and must average " + formatBytes(httpserver.MinBytesPerSecond) + " a second"
	if x := httpserver.ExchangeOf(r.Context()); x != nil && x.IsStreaming() {
		rule = "each chunk may take " + httpserver.StreamChunkTimeout.String()
	}
	WriteRefusal(w, r, http.StatusRequestTimeout, "request_timeout", "the request body did not arrive in time: "+rule)
}

const (
	// maxFormMemory is how many bytes of a form's files stay in memory. The remaining bytes go to a temporary file.
	maxFormMemory = 1 << 20
	// maxFormText is the total size that multipart.Reader.ReadForm allows for the fields that are not files.
	maxFormText = 10 << 20
	// maxFormFiles limits the files of a form, since each takes file descriptors.
	maxFormFiles = 100
)

// readForm reads a whole multipart or URL-encoded form of at most limit bytes. The caller must call removeForm.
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
	if _, err = io.Copy(io.Discard, body); err != nil { // discards the epilogue after the last part
		err = b.readError(err, limit)
	} else {
		err = validateForm(form)
	}
	if err != nil {
		removeForm(&binding.Content{Form: form})
		return nil, err
	}
	return form, nil
}

// formError returns the client's error for a form that could not be read. The multipart reader hides some errors of the body, so
// formError reads body once more: an http.MaxBytesReader repeats the error that ended it.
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

// validateForm refuses a form that has too many files, or names or values that are not UTF-8.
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

// removeForm closes the files of a form, and deletes its temporary file.
func removeForm(content *binding.Content) {
	for _, file := range content.Opened {
		_ = file.Close() // nothing was written, and the handler may have closed it
	}
	_ = content.Form.RemoveAll() // if this fails, the system must clean up its temporary directory
}

// formDigest returns a hash of a form's content, to recognize a retry with the same Idempotency-Key. The raw body is unsuitable,
// because each attempt has a new multipart boundary.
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

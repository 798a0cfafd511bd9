package web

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
	"reflect"
	"slices"
	"strings"
	"syscall"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/status"
)

const (
	multipartType  = "multipart/form-data"
	urlencodedType = "application/x-www-form-urlencoded"
	// formMemory is how many bytes of a form's files stay in memory; the others go to a temporary file.
	formMemory = 1 << 20
	// maxFormText is what multipart.Reader.ReadForm allows for the fields that are not files.
	maxFormText = 10 << 20
	// maxFormFiles limits the files of a form, since each takes file descriptors.
	maxFormFiles = 100
)

// isForm reports whether huma decodes a RawBody of this type as a form.
func isForm(t reflect.Type) bool {
	return t == reflect.TypeFor[multipart.Form]() || strings.HasPrefix(t.Name(), "MultipartFormFiles")
}

// describeForm corrects what huma says of a route's form.
func describeForm(body *huma.RequestBody, t reflect.Type) {
	form := body.Content[multipartType]
	if form == nil {
		return
	}
	if t == reflect.TypeFor[multipart.Form]() {
		form.Schema = &huma.Schema{Type: huma.TypeObject} // huma invents two fields
	}
	body.Required = true
	if !slices.ContainsFunc(slices.Collect(maps.Values(form.Schema.Properties)), isFile) {
		body.Content[urlencodedType] = &huma.MediaType{Schema: form.Schema}
	}
}

func isFile(field *huma.Schema) bool {
	return field.Format == "binary" || field.Items != nil && field.Items.Format == "binary"
}

// readForm reads a whole form, of either media type, within the limit. The caller passes it to removeForm.
func (a *API) readForm(r *http.Request, limit int64) (*multipart.Form, error) {
	mediaType, params, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	switch {
	case mediaType == urlencodedType:
		body, err := a.readBody(r, min(limit, maxFormText))
		if err != nil {
			return nil, err
		}
		form := new(multipart.Form)
		if form.Value, err = url.ParseQuery(escapeSemicolons(string(body))); err != nil {
			return nil, status.New(status.Malformed, "", "the request body is not a URL-encoded form")
		}
		return form, checkForm(form)
	case mediaType != multipartType:
		p := newProblem(r.Context(), http.StatusUnsupportedMediaType, "this route does not accept the request's content type")
		p.Hint = "send a form with Content-Type: multipart/form-data (curl: -F name=value -F file=@PATH)"
		return nil, p
	case params["boundary"] == "":
		return nil, status.New(status.Malformed, "", "the request's Content-Type has no boundary").
			With(status.DetailHint, "do not set the header by hand: the client that encodes the form adds it")
	case r.ContentLength > limit:
		return nil, a.tooLarge(limit)
	}
	body := http.MaxBytesReader(nil, r.Body, limit)
	form, err := multipart.NewReader(body, params["boundary"]).ReadForm(formMemory)
	if err != nil {
		return nil, a.formError(err, body, limit)
	}
	if _, err = io.Copy(io.Discard, body); err != nil { // the epilogue
		err = a.unreadable(err, limit)
	} else {
		err = checkForm(form)
	}
	if err != nil {
		removeForm(form)
		return nil, err
	}
	return form, nil
}

// formError explains why a form could not be read. The multipart reader does not pass on all errors of the body, but the body, which is an
// http.MaxBytesReader, repeats the error that ended it.
func (a *API) formError(err error, body io.Reader, limit int64) error {
	_, onDisk := errors.AsType[*fs.PathError](err)
	switch _, ended := body.Read(nil); {
	case ended != nil && ended != io.EOF:
		return a.unreadable(ended, limit)
	case errors.Is(err, multipart.ErrMessageTooLarge):
		return status.New(status.TooLarge, "", "the form has over 1000 parts, or over %s in fields that are not files", size(maxFormText))
	case errors.Is(err, syscall.ENOSPC):
		return status.New(status.StorageFull, "", "the gateway has no disk space for the upload").WithCause(err)
	case onDisk:
		return status.Wrap(fmt.Errorf("store an upload: %w; set TMPDIR to a writable directory", err))
	}
	return status.New(status.Malformed, "", "the request body is not a complete multipart form")
}

func checkForm(form *multipart.Form) error {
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

// digestOf stands for a form in the fingerprint of a request. The bytes of the body would not do: each attempt has a new boundary.
func digestOf(form *multipart.Form) ([]byte, error) {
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

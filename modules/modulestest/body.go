package modulestest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"mime/multipart"
	"net/http"
	"net/textproto"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// File is a file that a [Request] uploads in a form.
type File struct {
	// Field is the name of the form's field, and Name is the name of the file.
	Field, Name string
	// ContentType is the type that the client declares. By default it is application/octet-stream.
	ContentType string
	Data        []byte
}

// encodeBody returns the body of a request, and the media type that applies unless header has one. Without a body, the type is empty.
func encodeBody(t *testing.T, r Request, header http.Header) (body []byte, contentType string) {
	t.Helper()
	if r.Form != nil || r.Files != nil {
		require.Nil(t, r.Body, "a Request has either a Body, or a Form and Files")
	}
	switch {
	case r.Files != nil:
		return encodeMultipart(t, r.Form, r.Files)
	case r.Form != nil:
		return []byte(r.Form.Encode()), "application/x-www-form-urlencoded"
	case r.Body == nil:
		return nil, ""
	}
	contentType = cmp.Or(header.Get("Content-Type"), "application/json")
	if text, ok := r.Body.(string); ok {
		return []byte(text), contentType
	}
	if data, ok := r.Body.([]byte); ok && !strings.Contains(contentType, "json") {
		return data, contentType
	}
	body, err := json.Marshal(r.Body)
	require.NoError(t, err, "cannot encode Request.Body as JSON")
	return body, contentType
}

func encodeMultipart(t *testing.T, fields url.Values, files []File) (body []byte, contentType string) {
	t.Helper()
	var buffer bytes.Buffer
	form := multipart.NewWriter(&buffer)
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		for _, value := range fields[name] {
			require.NoError(t, form.WriteField(name, value))
		}
	}
	for _, file := range files {
		require.NotEmpty(t, file.Field, "a File needs the name of the form's Field")
		require.NotEmpty(t, file.Name, "a File needs a Name, or the server takes it for a text field")
		part, err := form.CreatePart(textproto.MIMEHeader{
			"Content-Disposition": {multipart.FileContentDisposition(file.Field, file.Name)},
			"Content-Type":        {cmp.Or(file.ContentType, "application/octet-stream")},
		})
		require.NoError(t, err)
		_, err = part.Write(file.Data)
		require.NoError(t, err)
	}
	require.NoError(t, form.Close())
	return buffer.Bytes(), form.FormDataContentType()
}

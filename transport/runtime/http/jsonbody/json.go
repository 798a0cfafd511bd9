// Package jsonbody says how Go types appear in the JSON of a typed route, and encodes replies with [EncodeReply]. Package decode reads
// requests.
package jsonbody

import (
	"bytes"
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"mime"
	"strings"
)

// MediaType is the media type of JSON.
const MediaType = "application/json"

// IsMediaType reports whether a Content-Type names JSON, or a type such as application/problem+json.
func IsMediaType(contentType string) bool {
	if contentType == MediaType {
		return true
	}
	mediaType, _, _ := mime.ParseMediaType(contentType) // empty if it is not valid
	return mediaType == MediaType || strings.HasSuffix(mediaType, "+json")
}

// nilAsNull writes what encoding/json writes, because events and stored replies give the same tags that meaning. The defaults of
// encoding/json/v2 differ for omitempty, durations and the order of a map.
var nilAsNull = json.JoinOptions(jsonv1.DefaultOptionsV1(), jsontext.EscapeForHTML(false))

// Marshal encodes as encoding/json does, but does not escape <, > and &. The result ends with a newline.
func Marshal(v any) ([]byte, error) {
	var out bytes.Buffer
	err := writeLine(&out, v, nilAsNull)
	return out.Bytes(), err
}

func writeLine(buffer *bytes.Buffer, v any, options json.Options) error {
	if err := json.MarshalWrite(buffer, v, options); err != nil {
		return err
	}
	return buffer.WriteByte('\n')
}

package web

import (
	"cmp"
	"context"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/web/internal/openapi"
)

// routeOutput describes the successful response of a route, and gives a download its media type.
type routeOutput struct {
	// body is the output's field Body. Its Type is nil if there is none.
	body reflect.StructField
	// schemaHint names the body's schema, if its type has no name.
	schemaHint string
	status     int
	// isDownload is true if the handler returns bytes or writes the body itself.
	isDownload bool
	// mediaTypes are those of the body's tag contentType. hasTypeHeader is true if the handler can set another one.
	mediaTypes    []string
	hasTypeHeader bool
}

// binaryMediaType is the media type of bytes that a browser must not interpret.
const binaryMediaType = "application/octet-stream"

func newRouteOutput(r Route, t reflect.Type) *routeOutput {
	out := &routeOutput{status: cmp.Or(r.Status, http.StatusOK)}
	body, hasBody := t.FieldByName("Body")
	if !hasBody || r.streamType != "" {
		return out
	}
	out.body = body
	out.schemaHint = t.Name() + "Body"
	if t.Name() == "" {
		out.schemaHint = r.ID + "Response"
	}
	out.schemaHint = cmp.Or(body.Tag.Get("nameHint"), out.schemaHint)
	out.isDownload = body.Type == reflect.TypeFor[[]byte]() || body.Type.Kind() == reflect.Func
	for mediaType := range strings.SplitSeq(body.Tag.Get("contentType"), ",") {
		if mediaType = strings.TrimSpace(mediaType); mediaType != "" {
			out.mediaTypes = append(out.mediaTypes, mediaType)
		}
	}
	out.hasTypeHeader = slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		return strings.EqualFold(f.Tag.Get("header"), "Content-Type")
	})
	return out
}

// declaredType returns the one media type that the route declares for its body, or "".
func (out *routeOutput) declaredType() string {
	if len(out.mediaTypes) != 1 || strings.Contains(out.mediaTypes[0], "*") {
		return ""
	}
	return out.mediaTypes[0]
}

// isJSON reports whether the response has a JSON body.
func (out *routeOutput) isJSON() bool {
	return out.body.Type != nil && !out.isDownload && out.status != http.StatusNoContent
}

// mayBeDownload reports whether the handler can return bytes that huma sends as they are.
func (out *routeOutput) mayBeDownload() bool {
	return out.isDownload || (out.body.Type != nil && out.body.Type.Kind() == reflect.Interface)
}

// describe replaces huma's description of the response's body.
func (out *routeOutput) describe(response *huma.Response, schemas *openapi.ReplySchemas) {
	switch {
	case out.isJSON():
		for _, media := range response.Content {
			media.Schema = schemas.Field(out.body, out.schemaHint)
		}
	case out.status == http.StatusNoContent:
		response.Content = nil
	case out.isDownload:
		response.Content = make(map[string]*huma.MediaType)
		for _, mediaType := range out.mediaTypes {
			response.Content[mediaType] = new(huma.MediaType)
		}
		if len(out.mediaTypes) == 0 || (out.declaredType() == "" && !out.hasTypeHeader) {
			response.Content["*/*"] = new(huma.MediaType)
		}
	}
}

// setDownloadType gives a download its media type, before huma applies the output's headers. output points to the output struct.
func (out *routeOutput) setDownloadType(ctx context.Context, output any) {
	field := reflect.ValueOf(output).Elem().FieldByIndex(out.body.Index)
	content, isBytes := field.Interface().([]byte)
	switch _, w := exchangeOf(ctx); {
	case !isBytes && !out.isDownload, w.Header().Get("Content-Type") != "": // JSON, or a middleware has chosen the type
	case out.declaredType() != "":
		w.Header().Set("Content-Type", out.declaredType())
	case isBytes:
		w.Header().Set("Content-Type", guessMediaType(content))
	default:
		w.isUntypedDownload = true
	}
}

// guessMediaType returns the media type that net/http would guess, unless a browser would run scripts in it. The bytes may be a
// user's upload.
func guessMediaType(content []byte) string {
	guess := http.DetectContentType(content)
	if len(content) == 0 || strings.HasPrefix(guess, "text/html") || strings.HasPrefix(guess, "text/xml") {
		return binaryMediaType
	}
	return guess
}

package httpapi

import (
	"cmp"
	"mime"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/runtime/http/jsonbody"
	"holon/transport/runtime/http/openapi"
)

// routeOutput describes the successful response of a route, and gives a download its media type and its sandbox.
type routeOutput struct {
	// body is the output's field Body. Its Type is nil if there is none.
	body reflect.StructField
	// schemaHint names the body's schema, if its type has no name.
	schemaHint string
	status     int
	// choosesStatus is true if the output has the field Status.
	choosesStatus bool
	// isDownload is true if the handler returns bytes or writes the body itself.
	isDownload bool
	// mediaTypes are those of the body's tag contentType.
	mediaTypes []string
	// typeHeader leads to the output's field for the header Content-Type. It is nil if there is none.
	typeHeader []int
}

// binaryMediaType is the media type of bytes that a browser must not interpret.
const binaryMediaType = "application/octet-stream"

func newRouteOutput(r Route, t reflect.Type) *routeOutput {
	out := &routeOutput{status: cmp.Or(r.Status, http.StatusOK)}
	_, out.choosesStatus = t.FieldByName("Status")
	body, hasBody := t.FieldByName("Body")
	if !hasBody || r.StreamType != "" {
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
	for _, f := range reflect.VisibleFields(t) {
		if strings.EqualFold(f.Tag.Get("header"), "Content-Type") {
			out.typeHeader = f.Index
		}
	}
	return out
}

// isDownloadOutput reports whether a type is declared as the output of a download.
func isDownloadOutput(t reflect.Type) bool {
	if t = jsonbody.Deref(t); t.Kind() != reflect.Struct {
		return false
	}
	body, _ := t.FieldByName("Body")
	return body.Tag.Get("contentType") != ""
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

// mayBeDownload reports whether the handler can return bytes that huma sends as they are, or choose the media type of its reply.
func (out *routeOutput) mayBeDownload() bool {
	return out.isDownload || out.typeHeader != nil || (out.body.Type != nil && out.body.Type.Kind() == reflect.Interface)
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
		if len(out.mediaTypes) == 0 || (out.declaredType() == "" && out.typeHeader == nil) {
			response.Content["*/*"] = new(huma.MediaType)
		}
	}
}

// prepareDownload gives a download its media type, before huma applies the output's headers. output points to the output struct.
func (out *routeOutput) prepareDownload(w *response, output any) {
	fields := reflect.ValueOf(output).Elem()
	content, isBytes := fields.FieldByIndex(out.body.Index).Interface().([]byte)
	if !isBytes && !out.isDownload && !out.setsType(fields) {
		return // plain JSON
	}
	w.download = out
	switch {
	case w.Header().Get("Content-Type") != "", out.setsType(fields):
	case out.declaredType() != "":
		w.Header().Set("Content-Type", out.declaredType())
	case isBytes:
		w.Header().Set("Content-Type", guessMediaType(content))
	case len(out.mediaTypes) > 0:
		w.Header().Set("Content-Type", binaryMediaType) // so that http.ServeContent does not guess
	}
}

// sandbox keeps a browser from running a download as a page of the site, because it may be a user's upload. Only the author can declare
// a page, in the tag contentType, or set a sandbox of their own.
func (out *routeOutput) sandbox(h http.Header) {
	const policy = "Content-Security-Policy"
	if !slices.ContainsFunc(h[policy], sandboxDirective.MatchString) && slices.ContainsFunc(h["Content-Type"], out.mayRun) {
		h.Add(policy, "sandbox")
	}
}

var sandboxDirective = regexp.MustCompile(`(?i)(^|[;,])\s*sandbox($|[\s;,])`)

// mayRun reports whether a media type could run scripts that the author does not expect. That is any type other than the declared one.
// Among declared types it is XML, such as an SVG image.
func (out *routeOutput) mayRun(contentType string) bool {
	sent, _, err := mime.ParseMediaType(contentType)
	declared, _, _ := mime.ParseMediaType(out.declaredType()) // empty if there is none
	isXML := strings.HasSuffix(sent, "xml") || strings.HasSuffix(sent, "xsl")
	return err != nil || sent != declared || (isXML && sent != "application/xhtml+xml")
}

// setsType reports whether the handler has filled the output's field for the header Content-Type.
func (out *routeOutput) setsType(output reflect.Value) bool {
	if out.typeHeader == nil {
		return false
	}
	field, err := output.FieldByIndexErr(out.typeHeader)
	return err == nil && !field.IsZero()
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

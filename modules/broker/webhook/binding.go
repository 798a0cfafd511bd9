package webhook

import (
	"fmt"
	"net/http"
	"net/url"
	"unicode/utf8"

	"holon/modules/broker"
	"holon/modules/broker/internal/binding"
)

// encodeEvent returns the headers and the body of an event's request, as the CloudEvents binding for HTTP defines them.
func encodeEvent(e broker.Event, mode broker.Mode) (http.Header, []byte) {
	header := http.Header{}
	for name, value := range binding.Headers(e.Attributes, binding.HTTPPrefix, mode == broker.Structured) {
		header.Set(name, percentEncode(value))
	}
	contentType, body := binding.ContentTypeAndBody(e.Attributes, e.Data, mode == broker.Structured)
	header.Set("Content-Type", contentType)
	return header, body
}

// readAttributes returns the CloudEvents attributes in the headers of a request.
func readAttributes(header http.Header) map[string]string {
	attributes := map[string]string{}
	for name, values := range header {
		if len(values) > 0 {
			binding.AddAttributeFromHeader(attributes, name, percentDecode(values[0]), binding.HTTPPrefix)
		}
	}
	return attributes
}

// percentEncode percent-encodes spaces, double quotes, percent signs and every byte that is not printable ASCII.
func percentEncode(value string) string {
	out := make([]byte, 0, len(value))
	for _, c := range []byte(value) {
		if c <= ' ' || c > '~' || c == '"' || c == '%' {
			out = fmt.Appendf(out, "%%%02X", c)
		} else {
			out = append(out, c)
		}
	}
	return string(out)
}

// percentDecode reverses percentEncode. Many senders do not encode their headers, so a value that cannot be decoded is returned
// unchanged.
func percentDecode(value string) string {
	if decoded, err := url.PathUnescape(value); err == nil && utf8.ValidString(decoded) {
		return decoded
	}
	return value
}

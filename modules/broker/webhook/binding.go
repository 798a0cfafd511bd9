package webhook

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"unicode/utf8"

	"holon/modules/broker"
)

// attributePrefix begins the headers of attributes in the HTTP binding of CloudEvents.
const attributePrefix = "ce-"

// encode returns the headers and the body of an event, by the HTTP binding.
func encode(e broker.Event, mode broker.Mode) (http.Header, []byte) {
	header := http.Header{}
	if trace := e.Attributes["traceparent"]; trace != "" {
		header.Set("Traceparent", escape(trace))
	}
	if mode == broker.Structured {
		header.Set("Content-Type", broker.StructuredType)
		return header, e.Structured()
	}
	header.Set("Content-Type", "application/json")
	for name, value := range e.Attributes {
		if name != "datacontenttype" {
			header.Set(attributePrefix+name, escape(value))
		}
	}
	return header, e.Data
}

// attributes returns the attributes in the headers of a request.
func attributes(header http.Header) map[string]string {
	found := map[string]string{}
	if trace := header.Get("Traceparent"); trace != "" {
		found["traceparent"] = trace
	}
	for key, values := range header {
		if name, ok := strings.CutPrefix(strings.ToLower(key), attributePrefix); ok && len(values) > 0 {
			found[name] = unescape(values[0])
		}
	}
	return found
}

// escape percent-encodes the space, the double quote, the percent sign and all that is not printable ASCII.
func escape(value string) string {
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

// unescape reverses escape. Many senders do not encode, so a value that cannot be decoded stays as it is.
func unescape(value string) string {
	if decoded, err := url.PathUnescape(value); err == nil && utf8.ValidString(decoded) {
		return decoded
	}
	return value
}

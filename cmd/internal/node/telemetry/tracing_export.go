package telemetry

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io/fs"
	"net/url"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"golang.org/x/net/http/httpguts"

	"holon/cmd/internal/program"
	"holon/transport/runtime/encoding/textfile"
)

// exporterOptions returns the options for exporting spans to the collector at endpointURL.
func (v *otelEnv) exporterOptions(endpointURL string) []otlptracehttp.Option {
	if _, own := v.firstNonEmpty(otlpVariables("ENDPOINT")[0]); own == "" { // the endpoint for all signals is a base URL
		endpointURL = strings.TrimRight(endpointURL, "/") + "/v1/traces"
	}
	compression := otlptracehttp.NoCompression
	if v.readEnum([]string{"none", "gzip"}, otlpVariables("COMPRESSION")...) == "gzip" {
		compression = otlptracehttp.GzipCompression
	}
	return []otlptracehttp.Option{
		otlptracehttp.WithEndpointURL(endpointURL), otlptracehttp.WithCompression(compression), otlptracehttp.WithEncoding(v.encoding()),
		otlptracehttp.WithHeaders(v.headers()), otlptracehttp.WithTLSClientConfig(v.tlsConfig(strings.HasPrefix(endpointURL, "https:"))),
		otlptracehttp.WithTimeout(v.readMilliseconds(10_000, 0, otlpVariables("TIMEOUT")...)),
	}
}

func (v *otelEnv) encoding() otlptracehttp.Encoding {
	switch name, protocol := v.firstNonEmpty(otlpVariables("PROTOCOL")...); strings.ToLower(protocol) {
	case "http/json":
		return otlptracehttp.EncodingJSON
	case "", "http/protobuf":
	default:
		v.warn("%s is %.80q: traces are sent by http/protobuf, so the endpoint must be the collector's port for it, usually 4318", name, protocol)
	}
	return otlptracehttp.EncodingProtobuf
}

// headers returns the HTTP headers for export requests, from OTEL_EXPORTER_OTLP_HEADERS or its variant for traces. An invalid entry is
// skipped with a warning. The warning does not quote the entry, which may contain credentials.
func (v *otelEnv) headers() map[string]string {
	headers := map[string]string{}
	variable, list := v.firstNonEmpty(otlpVariables("HEADERS")...)
	for i, entry := range strings.Split(list, ",") {
		name, value, found := strings.Cut(entry, "=")
		value, err := url.PathUnescape(value)
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		if found && err == nil && httpguts.ValidHeaderFieldName(name) && httpguts.ValidHeaderFieldValue(value) {
			headers[name] = value
		} else if strings.TrimSpace(entry) != "" {
			v.warn("entry %d of %s cannot be sent: write name=value with commas between entries and values "+
				"URL-encoded, such as Authorization=Bearer%%20TOKEN", i+1, variable)
		}
	}
	return headers
}

// minSecretLength is the length from which a word in a header's value counts as a secret. Shorter words, such as Bearer, also occur in
// harmless texts.
const minSecretLength = 8

// newHeaderRedactor returns a replacer that hides the values of the export headers. A collector may quote a rejected header in its
// error.
func newHeaderRedactor(env []string) *strings.Replacer {
	var pairs []string
	for _, variable := range otlpVariables("HEADERS") {
		for entry := range strings.SplitSeq(program.Getenv(env, variable), ",") {
			_, value, _ := strings.Cut(entry, "=")
			value, _ = url.PathUnescape(value) // a value that fails to decode is never sent
			for _, field := range slices.DeleteFunc(strings.Fields(value), func(w string) bool { return len(w) < minSecretLength }) {
				pairs = append(pairs, field, "***")
			}
		}
	}
	return strings.NewReplacer(pairs...)
}

// tlsConfig returns the trace exporter's TLS configuration. It returns nil if the endpoint has no TLS, because the exporter would
// reject a configuration then.
//
// Its warnings never quote a variable's value, because users sometimes set the private key itself instead of a path.
func (v *otelEnv) tlsConfig(secure bool) *tls.Config {
	caName, caFile := v.firstNonEmpty(otlpVariables("CERTIFICATE")...)
	certName, certFile := v.firstNonEmpty(otlpVariables("CLIENT_CERTIFICATE")...)
	keyName, keyFile := v.firstNonEmpty(otlpVariables("CLIENT_KEY")...)
	if !secure {
		for _, name := range []string{caName, certName, keyName} {
			if name != "" {
				v.warn("%s is not used, because the endpoint is not https", name)
			}
		}
		return nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if caFile != "" {
		var err error
		if config.RootCAs, err = loadCertPool(caFile); err != nil {
			v.warn("%s must name a PEM file (%v): the system's authorities are used", caName, stripPathFromError(err))
		}
	}
	switch {
	case certFile != "" && keyFile != "":
		if pair, err := tls.LoadX509KeyPair(certFile, keyFile); err == nil {
			config.Certificates = []tls.Certificate{pair}
		} else {
			v.warn("%s and %s must name the PEM files of a certificate and its key (%v): no certificate is sent", certName, keyName, stripPathFromError(err))
		}
	case certFile != "" || keyFile != "":
		v.warn("%s is not used: a client certificate needs both _CLIENT_CERTIFICATE and _CLIENT_KEY", certName+keyName)
	}
	return config
}

func loadCertPool(file string) (*x509.CertPool, error) {
	text, err := textfile.Read(file)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, errors.New("the file has no certificate")
	}
	return pool, nil
}

// stripPathFromError removes the file's path from an error.
func stripPathFromError(err error) error {
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		return path.Err
	}
	return err
}

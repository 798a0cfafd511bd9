package target

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"time"
)

// SetLink replaces the system call that makes a hard link in a folder.
func (t *Target) SetLink(link func(oldname, newname string) error) {
	t.backend.(*folderBackend).link = link
}

// SetPartSize makes uploads in parts cheap to test.
func (t *Target) SetPartSize(size int64) { t.backend.(*s3Backend).partSize = size }

// SetStallTimeout shortens the time after which a silent S3 server fails a request.
func (t *Target) SetStallTimeout(limit time.Duration) {
	t.backend.(*s3Backend).transport.DialContext = newTransport(nil, limit).DialContext
}

// Endpoint returns where requests to S3 would go, and with which credentials.
func (t *Target) Endpoint() []string {
	b := t.backend.(*s3Backend)
	return []string{b.endpoint.String(), b.region, b.accessKey, b.secretKey, b.token}
}

// ServeInMemory passes all requests of an S3 target to the handler. The target can no longer open a connection.
func (t *Target) ServeInMemory(handler http.HandlerFunc) {
	b := t.backend.(*s3Backend)
	transports := []*http.Transport{b.transport}
	if b.role != nil {
		transports = append(transports, b.role.transport)
	}
	for _, transport := range transports {
		transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
			return nil, errors.New("this test must not dial")
		}
		transport.RegisterProtocol("http", handlerTransport(handler))
		transport.RegisterProtocol("https", handlerTransport(handler))
	}
}

type handlerTransport http.HandlerFunc

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

// RoleUsesProxy reports whether the requests for a role's credentials follow the proxy variables.
func (t *Target) RoleUsesProxy() bool { return t.backend.(*s3Backend).role.transport.Proxy != nil }

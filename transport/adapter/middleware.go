package adapter

import (
	"net/http"

	"holon/transport/internal/httpchain"
)

// Wrap returns a module's handler inside middleware, of which the first is the outermost. Health checks go straight to the handler: a
// limiter or a check of credentials must not make the module look unwell.
func Wrap(h http.Handler, middleware ...func(http.Handler) http.Handler) http.Handler {
	if len(middleware) == 0 || h == nil {
		return h
	}
	wrapped := httpchain.Wrap(h, middleware)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isHealthCheck(w) {
			h.ServeHTTP(w, r)
			return
		}
		wrapped.ServeHTTP(w, r)
	})
}

// isHealthCheck looks at the writer, which a client cannot imitate as it could a header or a path.
func isHealthCheck(w http.ResponseWriter) bool {
	a, ok := w.(*answer)
	if ok {
		_, ok = a.to.(*nowhere)
	}
	return ok
}

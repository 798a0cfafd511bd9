package web

import (
	"bufio"
	"net"
	"net/http"

	"holon/transport/internal/httpserver"
)

// answer is a response that remembers whether it has begun, and with which status.
type answer struct {
	http.ResponseWriter
	// status is 0 until the answer begins.
	status int
	// exchange is nil outside of a Server.
	exchange *httpserver.Exchange
	// private says that a cookie has signed the request in. Caches know by the Authorization header alone that an answer is for one client.
	private bool
	// instead replaces the status that the answer begins with, unless it is 0.
	instead int16
	// withheld are the cookies that the answer may not set, because a page that is not trusted has asked. It is nil for other requests.
	withheld *cookies
	// pages is what pages of other origins may, nil where that is not for the edge to say; origin is that of the one that asks.
	pages  *CORS
	origin string
	// visit is what the edge knows of the request.
	visit visit
	// sampling is nil unless the request is measured.
	sampling *sampling
}

// WriteHeader begins the answer.
func (a *answer) WriteHeader(code int) {
	if a.instead != 0 {
		code = int(a.instead)
	}
	if code != http.StatusContinue && a.status < 200 && a.status != http.StatusSwitchingProtocols {
		a.begin(code) // a provisional answer is not the answer
	}
	a.ResponseWriter.WriteHeader(code)
}

// Write begins the answer with 200 where nothing else did.
func (a *answer) Write(p []byte) (int, error) {
	if a.status == 0 {
		a.begin(http.StatusOK)
	}
	return a.ResponseWriter.Write(p)
}

// FlushError sends what there is, which begins the answer too. http.ResponseController finds it.
func (a *answer) FlushError() error {
	if a.status == 0 {
		a.begin(http.StatusOK)
	}
	return http.NewResponseController(a.ResponseWriter).Flush()
}

// begin says what belongs to every answer: to pages of other origins that they may read it, and to the client of a server that stops
// to come back on another connection.
func (a *answer) begin(code int) {
	a.status = code
	a.sampling.responds(code)
	if a.pages != nil && code >= http.StatusOK {
		a.pages.tell(a.Header(), a.origin)
	}
	if a.private && code >= http.StatusOK {
		keepPrivate(a.Header())
	}
	if a.withheld != nil {
		a.withheld.withhold(a.Header())
	}
	if a.exchange != nil {
		a.exchange.Answer(a.Header(), code)
	}
}

// EnableFullDuplex lets the handler read the request body while it writes the answer. http.ResponseController finds it.
func (a *answer) EnableFullDuplex() error {
	if a.exchange != nil {
		a.exchange.Duplex()
	}
	return http.NewResponseController(a.ResponseWriter).EnableFullDuplex()
}

// Hijack hands the connection over to another protocol.
func (a *answer) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	c, rw, err := http.NewResponseController(a.ResponseWriter).Hijack()
	if err == nil {
		a.status = http.StatusSwitchingProtocols
		a.sampling.responds(a.status)
	}
	return c, rw, err
}

// Unwrap lets http.ResponseController find the connection.
func (a *answer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

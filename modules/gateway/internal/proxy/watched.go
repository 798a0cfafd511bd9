package proxy

import (
	"bufio"
	"net"
	"net/http"
	"strings"
)

// watched knows the status of an answer.
type watched struct {
	http.ResponseWriter
	status int
	// own is what the gateway says: the proxy forgets it behind each provisional answer.
	own http.Header
	// clock is the service's: an interim response restarts it.
	clock *clock
}

func (w *watched) WriteHeader(code int) {
	if code < http.StatusOK {
		w.clock.restart()
	}
	if code == http.StatusContinue {
		return // the gateway has told the client
	}
	if h := w.Header(); code >= 200 || code == http.StatusSwitchingProtocols {
		for name, values := range w.own {
			if _, kept := h[name]; !kept {
				h[name] = values
			}
		}
	} else {
		for name := range h {
			if strings.HasPrefix(name, ours) {
				delete(h, name)
			}
		}
	}
	if w.status < 200 {
		w.status = code
	}
	if _, said := w.Header()["Content-Type"]; !said {
		w.Header()["Content-Type"] = nil // the server would guess one, where the upstream has said none
	}
	w.ResponseWriter.WriteHeader(code)
}

func (w *watched) Write(p []byte) (int, error) {
	if w.status == 0 {
		w.status = http.StatusOK
	}
	return w.ResponseWriter.Write(p)
}

// Hijack hands the connection over to another protocol.
func (w *watched) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	c, rw, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		w.status = http.StatusSwitchingProtocols
	}
	return c, rw, err
}

// Unwrap lets http.ResponseController find the connection.
func (w *watched) Unwrap() http.ResponseWriter { return w.ResponseWriter }

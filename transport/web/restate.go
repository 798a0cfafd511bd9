package web

import (
	"bytes"
	"encoding/json"
	"net/http"
)

// maxRestated is the size of the largest problem document that is converted.
const maxRestated = 64 << 10

// restater converts the problem documents of a module's plain handler to the API's ErrorFormat. The handler may run on another node,
// which does not know the format.
type restater struct {
	http.ResponseWriter
	// status is that of the problem that is held back, 0 while there is none.
	status int
	held   bytes.Buffer
	// own says that the gateway answers itself, in the right format, which may have the media type of problems too.
	own bool
}

func (s *restater) WriteHeader(code int) {
	if h := s.Header(); !s.own && isFailure(code) && h.Get("Content-Type") == problemType && h.Get("Content-Encoding") == "" {
		s.status = code
		return
	}
	s.ResponseWriter.WriteHeader(code)
}

func (s *restater) Write(p []byte) (int, error) {
	if s.status != 0 && s.held.Len()+len(p) > maxRestated {
		s.release()
	}
	if s.status != 0 {
		return s.held.Write(p)
	}
	return s.ResponseWriter.Write(p)
}

// FlushError sends nothing of a problem that is held back.
func (s *restater) FlushError() error {
	if s.status != 0 {
		return nil
	}
	return http.NewResponseController(s.ResponseWriter).Flush()
}

// Unwrap lets http.ResponseController find the connection.
func (s *restater) Unwrap() http.ResponseWriter { return s.ResponseWriter }

// release sends what is held back as it is.
func (s *restater) release() {
	s.ResponseWriter.WriteHeader(s.status)
	_, _ = s.ResponseWriter.Write(s.held.Bytes()) // the client hung up: nobody is left to tell
	s.status = 0
}

// finish is called when the handler has returned.
func (s *restater) finish(r *http.Request, d *dialect) {
	if s.status == 0 {
		return
	}
	var p Problem
	if json.Unmarshal(s.held.Bytes(), &p) == nil && p.Type == blankType && p.Code != "" { // else it is not one of WriteProblem's
		p.Status = s.status
		if p.Status == http.StatusUnauthorized && s.Header().Get("WWW-Authenticate") == standard.challenge() {
			p.GetHeaders().Set("WWW-Authenticate", d.challenge())
		}
		s.Header().Del("Content-Length")
		s.held.Reset()
		s.held.Write(d.prepare(s.Header(), r, &p))
		s.status = p.Status
	}
	s.release()
}

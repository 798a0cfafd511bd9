package http2_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"testing"
)

// recordingService is an HTTP/1.1 service that keeps every byte it gets. It answers each request with that request's X-Case header.
type recordingService struct {
	ln      net.Listener
	serving sync.WaitGroup
	// arrivals has an event for each X-Case.
	arrivals sync.Map

	mu      sync.Mutex
	records []recordedRequest
}

// recordedRequest is a request as it arrived, or the bytes that a connection ended with.
type recordedRequest struct {
	conn int
	raw  string
	// request is nil if the bytes do not begin with whole headers.
	request *http.Request
	body    string
	// err says why the bytes are not a whole request.
	err error
}

func startRecordingService(t *testing.T) *recordingService {
	r := &recordingService{ln: listen(t)}
	r.serving.Go(func() {
		for n := 0; ; n++ {
			conn, err := r.ln.Accept()
			if err != nil {
				return
			}
			r.serving.Go(func() { r.serve(n, conn) })
		}
	})
	t.Cleanup(func() { r.finish() })
	return r
}

func (r *recordingService) serve(n int, conn net.Conn) {
	defer conn.Close()
	var raw bytes.Buffer
	in := bufio.NewReader(io.TeeReader(conn, &raw))
	for {
		if _, err := in.Peek(1); err != nil {
			return
		}
		got := recordedRequest{conn: n}
		if got.request, got.err = http.ReadRequest(in); got.err == nil {
			r.arrival(got.request.Header.Get("X-Case")).signal()
			var body []byte
			body, got.err = io.ReadAll(got.request.Body)
			got.body = string(body)
		}
		got.raw = string(raw.Next(raw.Len() - in.Buffered()))
		r.mu.Lock()
		r.records = append(r.records, got)
		r.mu.Unlock()
		if got.err != nil {
			return
		}
		id := got.request.Header.Get("X-Case")
		response := fmt.Sprintf("HTTP/1.1 200 OK\r\nX-Case: %s\r\nContent-Length: 0\r\n\r\n", id)
		if _, err := io.WriteString(conn, response); err != nil {
			return
		}
	}
}

// notification has happened if it can be received from.
type notification chan struct{}

func (e notification) signal() {
	select {
	case e <- struct{}{}:
	default:
	}
}

// arrival is the event that the headers of a case have arrived.
func (r *recordingService) arrival(id string) notification {
	e, _ := r.arrivals.LoadOrStore(id, make(notification, 1))
	return e.(notification)
}

// finish returns all records, when the gateway has closed its connections.
func (r *recordingService) finish() []recordedRequest {
	_ = r.ln.Close() // it may be closed
	r.serving.Wait()
	return r.records
}

func (r recordedRequest) String() string { return strconv.Quote(r.raw) }

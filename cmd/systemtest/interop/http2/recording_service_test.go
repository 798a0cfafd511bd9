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

// recordingService is an HTTP/1.1 service that records every byte that it receives. Each response echoes the request's X-Case header.
type recordingService struct {
	ln      net.Listener
	serving sync.WaitGroup
	// arrivals maps each X-Case value to its notification.
	arrivals sync.Map

	mu      sync.Mutex
	records []recordedRequest
}

// recordedRequest is a request as it arrived, or the incomplete bytes at the end of a connection.
type recordedRequest struct {
	conn int
	raw  string
	// request is nil if the bytes do not begin with complete headers.
	request *http.Request
	body    string
	// err is the reason why the bytes are not a complete request.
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

// notification is a channel that holds at most one pending signal.
type notification chan struct{}

func (e notification) signal() {
	select {
	case e <- struct{}{}:
	default:
	}
}

// arrival returns the notification that is signalled when the headers of a case arrive.
func (r *recordingService) arrival(id string) notification {
	e, _ := r.arrivals.LoadOrStore(id, make(notification, 1))
	return e.(notification)
}

// finish waits until the gateway has closed its connections, and returns all recorded requests.
func (r *recordingService) finish() []recordedRequest {
	_ = r.ln.Close() // may already be closed
	r.serving.Wait()
	return r.records
}

func (r recordedRequest) String() string { return strconv.Quote(r.raw) }

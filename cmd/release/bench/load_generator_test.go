package bench

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

const (
	loadConnections = 64
	orderBody       = `{"currency":"EUR","items":[{"sku":"book-1","quantity":2,"unit_price":1999},{"sku":"pen-7","quantity":1,"unit_price":999}]}`
	orderTotal      = 2*1999 + 999
)

// client sends requests over one connection. It avoids http.Client, which would take more CPU time away from the nodes.
type client struct {
	conn          net.Conn
	in            *bufio.Reader
	request, body bytes.Buffer
	// retries counts the responses with status 503 or 504.
	retries *atomic.Int64
	// sendsOnce makes those responses errors, so that the request is not repeated.
	sendsOnce bool
}

var errUnexpectedStatus = errors.New("unexpected status")

func (c *client) getUser(cust customer) error {
	c.request.Reset()
	fmt.Fprintf(&c.request, "GET /users/%s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\n\r\n", cust.id, cust.token)
	return c.send(http.StatusOK)
}

func (c *client) placeOrder(cust customer) error {
	key := fmt.Sprintf("Authorization: Bearer %s\r\nIdempotency-Key: %016x%016x\r\n", cust.token, rand.Uint64(), rand.Uint64())
	return c.post("/orders", key, orderBody, http.StatusCreated)
}

func (c *client) get(path string) error {
	c.request.Reset()
	c.request.WriteString("GET ")
	c.request.WriteString(path)
	c.request.WriteString(" HTTP/1.1\r\nHost: localhost\r\n\r\n")
	return c.send(http.StatusOK)
}

// checkBody compares the body of the last response with want.
func (c *client) checkBody(want string) error {
	if string(bytes.TrimSpace(c.body.Bytes())) != want {
		return fmt.Errorf("the response to %q is %q, want %q", &c.request, &c.body, want)
	}
	return nil
}

func (c *client) post(path, headers, body string, want int) error {
	c.request.Reset()
	fmt.Fprintf(&c.request, "POST %s HTTP/1.1\r\nHost: localhost\r\n%sContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", path, headers, len(body), body)
	return c.send(want)
}

// send sends the request, and retries after status 503 or 504 for at most a minute. It leaves the response body in c.body.
func (c *client) send(want int) error {
	if err := c.conn.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		return err
	}
	for {
		if _, err := c.conn.Write(c.request.Bytes()); err != nil {
			return err
		}
		code, err := c.readResponse()
		if err != nil {
			return err
		}
		if code == want {
			return nil
		}
		isTemporary := code == http.StatusServiceUnavailable || code == http.StatusGatewayTimeout
		if c.sendsOnce || !isTemporary {
			return fmt.Errorf("%w %d: %s", errUnexpectedStatus, code, &c.body)
		}
		c.retries.Add(1)
		<-time.After(10 * time.Millisecond)
	}
}

// readResponse reads a response's body into c.body, and returns the status code. It parses a response with status 200 that has arrived
// whole without allocating, because the client's CPU time would otherwise hide a part of the difference between two systems.
func (c *client) readResponse() (code int, err error) {
	c.body.Reset()
	if _, err := c.in.Peek(1); err != nil {
		return 0, err
	}
	arrived, _ := c.in.Peek(c.in.Buffered()) // cannot fail for buffered bytes
	if head, body, whole := bytes.Cut(arrived, []byte("\r\n\r\n")); whole && bytes.HasPrefix(head, []byte("HTTP/1.1 200 ")) {
		_, length, _ := bytes.Cut(head, []byte("\nContent-Length: "))
		length, _, _ = bytes.Cut(length, []byte("\r"))
		if n, err := strconv.Atoi(string(length)); err == nil && n == len(body) {
			c.body.Write(body)
			_, err = c.in.Discard(len(arrived))
			return http.StatusOK, err
		}
	}
	response, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return 0, err
	}
	_, err = c.body.ReadFrom(response.Body)
	return response.StatusCode, err
}

// load is a running stream of requests. Its connections are divided evenly among the nodes.
type load struct {
	completed, retries atomic.Int64
	// done is closed after the last response. Read took, failures and latencies only after that.
	done      chan struct{}
	took      time.Duration
	failures  [loadConnections]error
	latencies [loadConnections][]time.Duration
}

// startLoad opens the connections, and calls send repeatedly on each while more returns true. Both functions receive the number of the
// request.
func startLoad(t testing.TB, nodes []*nodetest.Node, more func(i int) bool, send func(c *client, i int) error) *load {
	return startLoadOn(t, loadConnections, nodes, more, send)
}

// startLoadOn is startLoad for any number of connections up to loadConnections.
func startLoadOn(t testing.TB, connections int, nodes []*nodetest.Node, more func(i int) bool, send func(c *client, i int) error) *load {
	l := &load{done: make(chan struct{})}
	var next atomic.Int64
	var clients sync.WaitGroup
	t.Cleanup(clients.Wait)
	began := time.Now()
	for k := range connections {
		conn, err := net.Dial("tcp", nodes[k%len(nodes)].HTTPAddr())
		require.NoError(t, err)
		t.Cleanup(func() { conn.Close() })
		clients.Go(func() {
			defer conn.Close()
			c := &client{conn: conn, in: bufio.NewReader(conn), retries: &l.retries}
			for i := int(next.Add(1) - 1); more(i); i = int(next.Add(1) - 1) {
				sent := time.Since(began)
				if l.failures[k] = send(c, i); l.failures[k] != nil {
					return
				}
				l.latencies[k] = append(l.latencies[k], time.Since(began)-sent)
				l.completed.Add(1)
			}
		})
	}
	go func() {
		defer close(l.done)
		clients.Wait()
		l.took = time.Since(began)
	}()
	return l
}

// wait waits for the load to end, and returns the number of completed requests.
func (l *load) wait(t testing.TB) float64 {
	t.Helper()
	require.NoError(t, l.err())
	return float64(l.completed.Load())
}

// err waits for the end of the load, and returns the error of one connection that failed.
func (l *load) err() error {
	<-l.done
	return cmp.Or(l.failures[:]...)
}

// latencyMillis returns the 99th percentile and the maximum of the response times, including retries. The load must have ended.
func (l *load) latencyMillis() (p99, longest float64) {
	all := slices.Concat(l.latencies[:]...)
	slices.Sort(all)
	return 1000 * all[len(all)*99/100].Seconds(), 1000 * all[len(all)-1].Seconds()
}

func forCount(n int) func(int) bool { return func(i int) bool { return i < n } }

func forDuration(d time.Duration) func(int) bool {
	end := time.Now().Add(d)
	return func(int) bool { return time.Until(end) > 0 }
}

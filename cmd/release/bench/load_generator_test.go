package bench

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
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
}

func (c *client) getUser(cust customer) error {
	c.request.Reset()
	fmt.Fprintf(&c.request, "GET /users/%s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\n\r\n", cust.id, cust.token)
	return c.send(http.StatusOK)
}

func (c *client) placeOrder(cust customer) error {
	key := fmt.Sprintf("Authorization: Bearer %s\r\nIdempotency-Key: %016x%016x\r\n", cust.token, rand.Uint64(), rand.Uint64())
	return c.post("/orders", key, orderBody, http.StatusCreated)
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
		response, err := http.ReadResponse(c.in, nil)
		if err != nil {
			return err
		}
		c.body.Reset()
		if _, err := c.body.ReadFrom(response.Body); err != nil {
			return err
		}
		switch response.StatusCode {
		case want:
			return nil
		case http.StatusServiceUnavailable, http.StatusGatewayTimeout:
			c.retries.Add(1)
			<-time.After(10 * time.Millisecond)
		default:
			return fmt.Errorf("%s: %s", response.Status, &c.body)
		}
	}
}

// load is a running stream of requests. Its connections are divided evenly among the nodes.
type load struct {
	completed, retries atomic.Int64
	// done is closed after the last response. Read took and failures only after that.
	done     chan struct{}
	took     time.Duration
	failures [loadConnections]error
}

// startLoad opens the connections, and calls send repeatedly on each while more returns true. Both functions receive the number of the
// request.
func startLoad(t testing.TB, nodes []*nodetest.Node, more func(i int) bool, send func(c *client, i int) error) *load {
	l := &load{done: make(chan struct{})}
	var next atomic.Int64
	var clients sync.WaitGroup
	t.Cleanup(clients.Wait)
	began := time.Now()
	for k := range loadConnections {
		conn, err := net.Dial("tcp", nodes[k%len(nodes)].HTTPAddr())
		require.NoError(t, err)
		t.Cleanup(func() { conn.Close() })
		clients.Go(func() {
			defer conn.Close()
			c := &client{conn: conn, in: bufio.NewReader(conn), retries: &l.retries}
			for i := int(next.Add(1) - 1); more(i); i = int(next.Add(1) - 1) {
				if l.failures[k] = send(c, i); l.failures[k] != nil {
					return
				}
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

func forCount(n int) func(int) bool { return func(i int) bool { return i < n } }

func forDuration(d time.Duration) func(int) bool {
	end := time.Now().Add(d)
	return func(int) bool { return time.Now().Before(end) }
}

package httpserver

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// deadlineConn passes each deadline to the test. Reads and writes fail at once.
type deadlineConn struct {
	net.Conn
	set func(time.Time)
}

func (deadlineConn) Read([]byte) (int, error)             { return 0, io.EOF }
func (deadlineConn) Write([]byte) (int, error)            { return 0, io.EOF }
func (c deadlineConn) SetReadDeadline(t time.Time) error  { c.set(t); return nil }
func (c deadlineConn) SetWriteDeadline(t time.Time) error { c.set(t); return nil }

// TestAbortIsNotOverwritten aborts a read and a write just as they extend their deadline. The abort must take effect last.
func TestAbortIsNotOverwritten(t *testing.T) {
	check := func(transfer func(*conn, []byte) (int, error), abort func(*conn, time.Time) error) {
		c, last, aborted := new(conn), time.Time{}, make(chan struct{})
		c.Conn = deadlineConn{set: func(until time.Time) {
			if until.After(expiredDeadline) {
				go func() { _ = abort(c, expiredDeadline); close(aborted) }()
				select {
				case <-aborted:
				case <-time.After(50 * time.Millisecond): // the abort waits for its turn
				}
			}
			last = until
		}}
		c.beginRequest(true)
		_, _ = transfer(c, make([]byte, 1))
		<-aborted
		require.Equal(t, expiredDeadline, last)
	}
	check((*conn).Read, (*conn).SetReadDeadline)
	check((*conn).Write, (*conn).SetWriteDeadline)
}

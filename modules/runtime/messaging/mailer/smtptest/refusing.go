package smtptest

import (
	"net"
	"net/textproto"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// StartRefusing starts a server that announces no extension, and returns its address. It sends refusal as the reply to a command, such as
// "RCPT". The command "." is the end of the message.
func StartRefusing(t testing.TB, command, refusal string) (addr string) {
	t.Helper()
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	replies := map[string]string{"EHLO": "250 hello", "MAIL": "250 ok", "RCPT": "250 ok", "DATA": "354 go on", ".": "250 ok", "RSET": "250 ok", "QUIT": "221 bye"}
	replies[command] = refusal
	var running sync.WaitGroup
	running.Go(func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			running.Go(func() { replyToCommands(textproto.NewConn(conn), replies) })
		}
	})
	t.Cleanup(func() {
		require.NoError(t, ln.Close())
		running.Wait()
	})
	return ln.Addr().String()
}

// replyToCommands serves a client until it leaves. A line that is no command belongs to the message.
func replyToCommands(c *textproto.Conn, replies map[string]string) {
	defer func() { _ = c.Close() }() // the client may have closed it
	_ = c.PrintfLine("220 ready")    // after an error, the next read fails too
	for line, err := c.ReadLine(); err == nil; line, err = c.ReadLine() {
		command, _, _ := strings.Cut(line, " ")
		if reply, ok := replies[command]; ok {
			_ = c.PrintfLine("%s", reply)
		}
	}
}

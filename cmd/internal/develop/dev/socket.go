package dev

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"time"

	"holon/transport/status"
	"holon/transport/web"
)

// socket is the port of the public API. Dev keeps it open, so connections wait in it while no process accepts them. Its zero value is
// closed, for a program without a gateway.
type socket struct {
	// setting is what http.addr said, and addr is where that has led.
	setting, addr string
	file          *os.File
	// substitute answers while no program does.
	substitute *web.Server
}

// open moves the socket to the address of a setting. If that fails, it stays where it is.
func (s *socket) open(setting string, listen func(addr string) (net.Listener, error)) error {
	if setting == s.setting || setting == s.addr {
		return nil
	}
	next := socket{setting: setting}
	if setting != "" {
		ln, err := listen(setting)
		if err != nil {
			return err
		}
		defer func() { _ = ln.Close() }() // the file is a socket of its own
		if next.file, err = ln.(*net.TCPListener).File(); err != nil {
			return fmt.Errorf("copy the socket: %w", err)
		}
		next.addr = ln.Addr().String()
	}
	s.close()
	*s = next
	return nil
}

// refuse answers all requests with 503 until hold is called. The details stay in the terminal, because the port may be open to others.
func (s *socket) refuse(why string) error {
	if s.hold(); s.file == nil {
		return nil
	}
	ln, err := net.FileListener(s.file)
	if err != nil {
		return fmt.Errorf("copy the socket: %w", err)
	}
	problem := status.New(status.Unavailable, "program_not_running", "%s", why).
		With(status.DetailHint, "the output of the dev command says why; it starts the program again at the next change")
	s.substitute = web.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { web.WriteProblem(w, r, problem) }),
		web.DefaultLimits(), slog.New(slog.DiscardHandler))
	s.substitute.StartDrain()
	s.substitute.Start(ln, func(error) {})
	return nil
}

// hold lets connections wait for the next process.
func (s *socket) hold() {
	if s.substitute == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	_ = s.substitute.Shutdown(ctx) // a client that is cut off loses only a refusal
	s.substitute = nil
}

func (s *socket) close() {
	if s.hold(); s.file != nil {
		_ = s.file.Close() // nothing was written
	}
	*s = socket{}
}

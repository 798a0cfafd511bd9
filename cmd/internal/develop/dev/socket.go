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

// apiSocket is the port of the public API. Dev keeps it open, so connections wait in it while no process accepts them. Its zero value is
// closed, for a program without a gateway.
type apiSocket struct {
	// setting is what http.addr said, and addr is where that has led.
	setting, addr string
	file          *os.File
	// fallbackServer answers while no program does.
	fallbackServer *web.Server
}

// open moves the socket to the address of a setting. If that fails, it stays where it is.
func (s *apiSocket) open(setting string, listen func(addr string) (net.Listener, error)) error {
	if setting == s.setting || setting == s.addr {
		return nil
	}
	next := apiSocket{setting: setting}
	if setting != "" {
		ln, err := listen(setting)
		if err != nil {
			return err
		}
		defer func() { _ = ln.Close() }() // the file is a socket of its own
		if next.file, err = ln.(*net.TCPListener).File(); err != nil {
			return fmt.Errorf("duplicate the socket of the API port: %w", err)
		}
		next.addr = ln.Addr().String()
	}
	s.close()
	*s = next
	return nil
}

// startRefusing answers all requests with 503 until hold is called. The details stay in the terminal, because the port may be open to others.
func (s *apiSocket) startRefusing(reason string) error {
	if s.stopRefusing(); s.file == nil {
		return nil
	}
	ln, err := net.FileListener(s.file)
	if err != nil {
		return fmt.Errorf("duplicate the socket of the API port: %w", err)
	}
	problem := status.New(status.Unavailable, "program_not_running", "%s", reason).
		With(status.DetailHint, "the reason is in the developer's terminal; the program starts again at the next change of its source")
	s.fallbackServer = web.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { web.WriteProblem(w, r, problem) }),
		web.DefaultLimits(), slog.New(slog.DiscardHandler))
	s.fallbackServer.StartDrain()
	s.fallbackServer.Start(ln, func(error) {})
	return nil
}

// stopRefusing lets connections wait for the next process.
func (s *apiSocket) stopRefusing() {
	if s.fallbackServer == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	_ = s.fallbackServer.Shutdown(ctx) // a client that is cut off loses only a refusal
	s.fallbackServer = nil
}

func (s *apiSocket) close() {
	if s.stopRefusing(); s.file != nil {
		_ = s.file.Close() // nothing was written
	}
	*s = apiSocket{}
}

package postgrestest

import "testing"

func Database(t testing.TB) string

type Server struct {
	_ [0]func() // no ==
}

func (*Server) Close() error
func (*Server) Database(t testing.TB) string
func (*Server) Kill() error
func (*Server) Run() error

func Start(t testing.TB, settings ...string) *Server

package postgrestest

import "testing"

func Database(t testing.TB) string

type Pair struct {
	Primary  *Server
	Standby  *Server
	Database string
}

func (*Pair) CancelWaits(t testing.TB) (stop func())
func (*Pair) FailOver(t testing.TB)

type Server struct {
	_ [0]func() // no ==
}

func (*Server) Close() error
func (*Server) Database(t testing.TB) string
func (*Server) Kill() error
func (*Server) Run() error

func Start(t testing.TB, settings ...string) *Server

func StartPair(t testing.TB, settings ...string) *Pair

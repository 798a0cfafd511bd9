package postgrestest

import "testing"
import "time"

func Database(t testing.TB) string

type Link struct {
	Address string
	_       [0]func() // no ==
}

func (*Link) Connections() int
func (*Link) Cut()
func (*Link) CutIf(shouldCut func(response []byte) bool)
func (*Link) RoundTrips() int
func (*Link) Silence() (end func())

type Pair struct {
	Primary  *Server
	Standby  *Server
	Database string
}

func (*Pair) CancelWaits(t testing.TB) (stop func())
func (*Pair) FailOver(t testing.TB)

func Pooler(t testing.TB, address string, mode string, settings ...string) string

type Server struct {
}

func (*Server) Close() error
func (*Server) Database(t testing.TB) string
func (*Server) Kill() error
func (*Server) Run() error

func Start(t testing.TB, settings ...string) *Server

func StartLink(t testing.TB, address string, delay time.Duration) *Link

func StartPair(t testing.TB, settings ...string) *Pair

package clustertest

import "holon/cluster"
import "context"
import "github.com/hashicorp/memberlist"
import "net"
import "testing"
import "time"

func At(addr string) func(*cluster.Params)

func Await(t testing.TB, timeout time.Duration, description string, condition func() bool) time.Duration

func Boot() string

type Fleet struct {
	Net   *Network
	Nodes []*Node
}

func (*Fleet) Add(edit func(*cluster.Params)) *Node
func (*Fleet) Await(timeout time.Duration, description string, condition func() bool) time.Duration
func (*Fleet) AwaitAll(nodes []*Node, timeout time.Duration, description string, condition func(*cluster.View) bool) time.Duration
func (*Fleet) New(edit func(*cluster.Params)) (*Node, error)
func (*Fleet) Start(nodeCount int) []*Node

type ID struct {
}

func (*ID) Adopt(id string) (string, error)
func (*ID) Get() (string, error)

func Leaks() error

type Network struct {
	_ [0]func() // no ==
}

func (*Network) Answer(addr string, name string)
func (*Network) Cut(isolatedAddrs ...string)
func (*Network) Heal()
func (*Network) Lose(packetFraction float64)
func (*Network) Probe(ctx context.Context, addr string, node string, boot string) bool
func (*Network) SetProbeResponder(addr string, name string)
func (*Network) Transport(addr string) *Transport

func NewFleet(t testing.TB) *Fleet

func NewID(id string) *ID

func NewNetwork() *Network

type Node struct {
	*cluster.Cluster
	Name   string
	Boot   string
	Addr   string
	Gossip string
}

func (*Node) Bye()
func (*Node) Crash()
func (*Node) MustLeave()

func Run(t *testing.T, test func(t *testing.T, f *Fleet))

type Transport struct {
}

func (*Transport) Addr() string
func (*Transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error)
func (*Transport) FinalAdvertiseAddr(string, int) (net.IP, int, error)
func (*Transport) PacketCh() <-chan *memberlist.Packet
func (*Transport) Shutdown() error
func (*Transport) StreamCh() <-chan net.Conn
func (*Transport) WriteTo(b []byte, addr string) (time.Time, error)

func VerifyTestMain(m *testing.M)

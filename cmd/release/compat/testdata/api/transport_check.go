package check

import "context"
import "syscall"
import "time"
import "crypto/x509"

type Checker[K comparable, V comparable] struct {
	_ [0]func() // no ==
}

func (*Checker[K, V]) Forget(instance K)
func (*Checker[K, V]) Start(ctx context.Context)
func (*Checker[K, V]) Stop()
func (*Checker[K, V]) Watch(instance K, version V, target Target, health Health)

type Control func(network string, address string, c syscall.RawConn) error

const Failing = "failing"

type Health struct {
	Status string
	Reason string
	Since  time.Time
}

func Insecure(err error) string

func New[K, V comparable](p Params[K, V]) *Checker[K, V]

type Params[K comparable, V comparable] struct {
	Mine    func(K) bool
	Found   func(k K, version V, h Health)
	Control Control
	Roots   *x509.CertPool
	Probe   func(context.Context, Target) error
}

const Passing = "passing"

func TLSFailureReason(err error) string

type Target struct {
	Address     string
	TLS         bool
	HTTP        string
	GRPC        bool
	GRPCService string
	Every       time.Duration
	Rise        int
	Fall        int
}

const Unknown = "unknown"

func ValidPath(p string) bool

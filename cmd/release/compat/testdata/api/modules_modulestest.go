package modulestest

import "holon/modules/broker"
import "context"
import "holon/transport/contract"
import "holon/transport/events"
import "net/http"
import "holon/modules"
import "github.com/prometheus/client_golang/prometheus"
import "holon/transport/rpc"
import "log/slog"
import "holon/transport/status"
import "testing"
import "time"
import "net/url"
import "holon/transport/web"

func AllowLosses() Option

func AlsoOnPostgres() Option

func As(t *testing.T, subject string, roles ...string) context.Context

type Budget struct {
	Calls   int
	InARow  int
	Modules []string
}

func Client[S any](n *Node, module string, caller contract.Caller) S

func Compatible(t testing.TB, all []modules.Module, accept ...string)

func Delivery(change func(*events.Settings)) Option

func Dir(dir string) Option

func Each(t *testing.T, modulesToRun []modules.Module, test func(*testing.T, *Node), options ...Option)

func EachCrash(t *testing.T, mode Mode, modulesToRun []modules.Module, test func(*testing.T, *Node), options ...Option)

func Elsewhere(m ...modules.Module) Option

func Fake(real modules.Module, handlers ...rpc.Handler) modules.Module

func Generated(t *testing.T)

func Golden(t *testing.T, c contract.Contract)

func HasNames(t *testing.T, object any, names ...string)

var InProcess Mode

func Inlets(inlets ...broker.Inlet) Option

func Log(l *slog.Logger) Option

type Mode struct {
	Name string
}

func (Mode) OnPostgres() Mode

func Modes() []Mode

func NewJar() http.CookieJar

func NoSuperuser() Option

type Node struct {
	API      *web.API
	Metrics  *prometheus.Registry
	Dir      string
	Database string
	_        [0]func() // no ==
}

func (*Node) Advance(t *testing.T, d time.Duration)
func (*Node) AwaitEvents(t *testing.T)
func (*Node) Do(t *testing.T, r Request) Reply
func (*Node) DoWithin(t *testing.T, b Budget, r Request) Reply
func (*Node) Events() *events.Admin
func (*Node) Feed(t *testing.T, topic contract.AnyTopic, id string, data any)
func (*Node) Restart(t *testing.T, module string)
func (*Node) Serve(module string)
func (*Node) Settled(t *testing.T)
func (*Node) SignIn(t *testing.T, email string) (token string)
func (*Node) SignUp(t *testing.T, email string) (id string, token string)
func (*Node) Stop()
func (*Node) Withdraw(module string)

type Option func(*config)

const Password = "correct horse battery"

func Portable(t *testing.T, module modules.Module, needs ...modules.Module)

func Refused(t *testing.T, err error, code status.Code, name string) *status.Error

type Reply struct {
	Status int
	Header http.Header
	Body   []byte
}

func (Reply) OK(t *testing.T, status int, names ...string) map[string]any
func (Reply) Problem(t *testing.T, status int, code string) map[string]any

type Request struct {
	Method string
	Path   string
	Token  string
	Header map[string]string
	Body   any
	Form   url.Values
	Jar    http.CookieJar
}

func Settings[S any](module string, change func(S)) Option

func Start(t *testing.T, mode Mode, modulesToRun []modules.Module, options ...Option) *Node

var Strict Mode

func Together() Option

func Updating() bool

var Wire Mode

type config struct {
	_ [0]func() // no ==
}

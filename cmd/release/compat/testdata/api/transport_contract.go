package contract

import "context"
import "reflect"
import "time"

type AnyTopic interface {
	Info() TopicInfo
}

type Branch struct {
	Call
	Site        string
	Goroutine   uint64
	Served      time.Duration
	Unavailable bool
	Unseen      bool
	Again       int
	Inside      Tree
}

func (Branch) Module() string
func (Branch) WaitsFor(earlier Branch) bool

type Call struct {
	Method string
	Place  string
	Start  time.Duration
	Took   time.Duration
	Code   string
	Caller Caller
}

func CallState(ctx context.Context) (inTransaction bool, caused bool, journal *Journal)

type Caller string

func CauseOf(ctx context.Context) string

type ContextValue[T any] struct {
	Name      string
	MayDiffer bool
}

func (ContextValue[T]) Of(ctx context.Context) (value T, err error)
func (ContextValue[T]) With(ctx context.Context, value T) (context.Context, error)

type Contract struct {
	Module  string
	Major   int
	Methods []Described
	Topics  []AnyTopic
	Former  []Contract
}

func (Contract) Infos() []Info
func (Contract) Majors() []Contract

func CrossesAsText(t reflect.Type) bool

func DecodeCursor(list string, cursor string) (key string, err error)

const DefaultPageLimit = 50

type Described interface {
	Info() Info
}

func EncodeCursor(list string, key string) string

func EncodedValuesOf(ctx context.Context) string

func EncodesAsText(t reflect.Type) bool

type Fact struct {
	Topic   string
	Schema  int
	Key     string
	Version int64
	Event   any
	Staged  bool
}

const Gateway Caller = "gateway"

func InTransaction(ctx context.Context) bool

type Info struct {
	Name       string
	Idempotent bool
	Callers    []Caller
	Looks      bool
	Req        reflect.Type
	Resp       reflect.Type
}

func (Info) Allows(c Caller) bool
func (Info) Module() string

func IsDisplayControl(r rune) bool

func IsModuleName(name string) bool

func IsProtobuf(t reflect.Type) bool

func IsText(s string) bool

type Journal struct {
	_ [0]func() // no ==
}

func (*Journal) Add(started time.Time, b Branch)
func (*Journal) AddCall(started time.Time, c Call)
func (*Journal) Calls() (calls []Call, more int)
func (*Journal) Code() string
func (*Journal) End() Tree
func (*Journal) Fail(code string)
func (*Journal) Measure()
func (*Journal) Measured() bool
func (*Journal) Note(started time.Time, c Call)

func JournalOf(ctx context.Context) *Journal

func KeyScopeOf(ctx context.Context) any

const MaxOnceKey = 255

const MaxPageLimit = 200

type Method[Req any, Resp any] struct {
	Name       string
	Idempotent bool
	Callers    []Caller
	Looks      bool
}

func (Method[Req, Resp]) Info() Info

func ModuleItself(c Caller) Principal

func ModulePrincipal(c Caller) Principal

const Node Caller = "node"

type Once struct {
	Key         string
	Fingerprint []byte
}

func (Once) For(part string) Once

func PageLimit(requested int) (int, error)

func Plain(path string, t reflect.Type) error

type Principal struct {
	Subject string
	Roles   []string
	Scopes  []string
	Key     string
}

func (Principal) Admin() bool
func (Principal) Anonymous() bool
func (Principal) Covers(kind string, name string) bool
func (Principal) External() bool
func (Principal) HasScopeKind(kind string) bool
func (Principal) Holds(kind string) bool
func (Principal) IsSealed() bool
func (Principal) Module() bool
func (Principal) Nobody() bool
func (Principal) Outside() bool
func (Principal) Sealed(until time.Time) Principal
func (Principal) Signature() Signature
func (Principal) WithSignature(signature Signature) Principal
func (Principal) WithWord(w Signature) Principal
func (Principal) Word() Signature

func PrincipalOf(ctx context.Context) Principal

const RoleAdmin = "admin"

const ScopeAll = "*"

type Signature struct {
	Text string
	By   string
}

func Standing(ctx context.Context) (inTransaction bool, caused bool, journal *Journal)

type Subscriber struct {
	Name        string
	Topics      []AnyTopic
	Replayable  bool
	Forgets     bool
	Timeout     time.Duration
	Concurrency int
	Retry       []time.Duration
	Optional    bool
	HasJobs     bool
}

func (Subscriber) Module() string

type Topic[E any] struct {
	Name    string
	Schema  int
	Key     func(E) string
	Version func(E) int64
	Staged  bool
}

func (Topic[E]) Decode(data []byte) (Fact, error)
func (Topic[E]) DecodeWith(unmarshal func(data []byte, to any) error, data []byte) (f Fact, err error)
func (Topic[E]) Fact(e E) Fact
func (Topic[E]) Info() TopicInfo

type TopicInfo struct {
	Name   string
	Schema int
	Event  reflect.Type
	Staged bool
}

func (TopicInfo) Module() string

func TransactionOf(ctx context.Context) any

type Tree struct {
	Calls []Branch
	More  int
}

func (Tree) Count() int
func (Tree) Depth() (depth int)

func Unseen(r rune) bool

func ValidatePlain(path string, t reflect.Type) error

func WithCause(ctx context.Context, event string) context.Context

func WithEncodedValues(ctx context.Context, encoded string) context.Context

func WithJournal(ctx context.Context, began time.Time) (context.Context, *Journal)

func WithKeyScope(ctx context.Context, scope any) context.Context

func WithPrincipal(ctx context.Context, p Principal) context.Context

func WithinTransaction(ctx context.Context, tx any) context.Context

type Word = Signature

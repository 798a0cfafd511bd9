package postgres

import "context"
import pgx "github.com/jackc/pgx/v5"
import "database/sql"
import "time"

const Again Kind = 1

const Away Kind = 3

const Busy Kind = 2

func CheckCollation(ctx context.Context, db interface {
	QueryRowContext(context.Context, string, ...any) *sql.Row
}) error

func CheckOrder(ctx context.Context, db interface {
	QueryRowContext(context.Context, string, ...any) *sql.Row
}) error

type CommitStatement struct {
	SQL    string
	Args   []any
	Row    func(scan func(into ...any) error) error
	Proof  string
	Proven []any
}

type Config struct {
}

func (Config) Connections() (used int, limit int)
func (Config) HasUnverifiedHost() bool
func (Config) Open(options SessionOptions, maxSessions int) *sql.DB
func (Config) Unproved() bool
func (Config) Where() string
func (Config) WithConnections(maxConns int) Config
func (Config) WithStatementTimeout(timeout time.Duration) Config

const Conflict Kind = 1

func CopyInto(ctx context.Context, conn *sql.Conn, table string, columns []string, rows pgx.CopyFromSource) error

const Damaged Kind = 5

const DiskFull Kind = 4

var ErrCollation error

var ErrRolledBack error

var ErrUndone error

type ErrorRecorder struct {
}

func (*ErrorRecorder) Err() error

func Forget(ctx context.Context)

const Full Kind = 4

func HasPassword(text string) bool

func IsAlreadyExists(err error) bool

func IsConnectionLost(err error) bool

func IsInvalidText(err error) bool

func IsNotText(err error) bool

func IsThere(err error) bool

func IsUnique(err error) bool

func IsUniqueViolation(err error) bool

type Kind int

func KindOf(err error) Kind

type Last = CommitStatement

func Lost(err error) bool

const Other Kind = 0

func Parse(text string) (Config, error)

func Prepare(ctx context.Context, admin Config, c Config, schemas []string) (created []string, err error)

func RecordErrors(ctx context.Context) (context.Context, *ErrorRecorder)

func Redact(text string) string

func Refusal(err error) string

func RefusalReason(err error) string

const Refused Kind = 6

type Role = SessionOptions

type Seen = ErrorRecorder

type Session struct {
	*sql.Conn
}

func (Session) Begin(loose bool) error
func (Session) Commit(ctx context.Context, last []CommitStatement) error
func (Session) Confirm(ctx context.Context) error
func (Session) Rollback(ctx context.Context) error

type SessionOptions struct {
	Schema        string
	Name          string
	Reads         bool
	Loose         bool
	Isolation     sql.IsolationLevel
	Patient       bool
	LockTimeout   time.Duration
	Shared        bool
	OnlySchema    bool
	AdoptedSchema string
	UTC           bool
}

const Unavailable Kind = 3

func WasConnected(err error) bool

func Watch(ctx context.Context) (context.Context, *ErrorRecorder)

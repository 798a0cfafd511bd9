package postgres

import "context"
import pgx "github.com/jackc/pgx/v5"
import "database/sql"
import "time"

const Again Kind = 1

const Away Kind = 3

const Busy Kind = 2

func CheckOrder(ctx context.Context, db interface {
	QueryRowContext(context.Context, string, ...any) *sql.Row
}) error

type Config struct {
}

func (Config) Connections() (used int, limit int)
func (Config) Open(r Role, size int) *sql.DB
func (Config) Unproved() bool
func (Config) Where() string
func (Config) WithConnections(n int) Config
func (Config) WithStatementTimeout(d time.Duration) Config

func CopyInto(ctx context.Context, on *sql.Conn, table string, columns []string, rows pgx.CopyFromSource) error

const Damaged Kind = 5

var ErrCollation error

var ErrUndone error

func Forget(ctx context.Context)

const Full Kind = 4

func HasPassword(text string) bool

func IsNotText(err error) bool

func IsThere(err error) bool

func IsUnique(err error) bool

type Kind int

func KindOf(err error) Kind

type Last struct {
	SQL    string
	Args   []any
	Row    func(scan func(into ...any) error) error
	Proof  string
	Proven []any
}

func Lost(err error) bool

const Other Kind = 0

func Parse(text string) (Config, error)

func Prepare(ctx context.Context, admin Config, c Config, schemas []string) (made []string, err error)

func Redact(text string) string

func Refusal(err error) string

const Refused Kind = 6

type Role struct {
	Schema      string
	Name        string
	Reads       bool
	Loose       bool
	Patient     bool
	LockTimeout time.Duration
	Shared      bool
	OnlySchema  bool
	UTC         bool
}

type Seen struct {
}

func (*Seen) Err() error

type Session struct {
	*sql.Conn
}

func (Session) Begin(loose bool) error
func (Session) Commit(ctx context.Context, last []Last) error
func (Session) Confirm(ctx context.Context) error
func (Session) Rollback(ctx context.Context) error

func WasConnected(err error) bool

func Watch(ctx context.Context) (context.Context, *Seen)

package move

import "context"
import "holon/modules/storage/postgres"
import "holon/modules/storage"

func Begin(p Params) (*Copier, error)

type Copier struct {
	Params
}

func (*Copier) CheckCopyToPostgres(ctx context.Context, module string) (Result, error)
func (*Copier) CheckCopyToSQLite(ctx context.Context, module string) (Result, error)
func (*Copier) CheckToFiles(ctx context.Context, module string) (Result, error)
func (*Copier) CheckToServer(ctx context.Context, module string) (Result, error)
func (*Copier) Close() error
func (*Copier) CopyToPostgres(ctx context.Context, module string) (Result, error)
func (*Copier) CopyToSQLite(ctx context.Context, module string) (Result, error)
func (*Copier) ToFiles(ctx context.Context, module string) (Result, error)
func (*Copier) ToServer(ctx context.Context, module string) (Result, error)

type DifferError = MismatchError

var ErrBehind error

var ErrPendingMigrations error

type ExistsError struct {
	Module  string
	Where   string
	StoreID string
	Server  bool
}

func (*ExistsError) Error() string

type IncompatibleError struct {
	Module string
	Table  string
	Reason string
}

func (*IncompatibleError) Error() string

type MismatchError struct {
	Module string
	File   string
	Where  string
	Tables []string
}

func (*MismatchError) Error() string

type Mover = Copier

func NewCopier(p Params) (*Copier, error)

type Params struct {
	DataDir string
	Server  postgres.Config
	Prefix  string
	Store   func(module string, dataDir string, server *storage.Server) (*storage.DB, error)
	Node    string
	Tell    func(what string)
}

type Result struct {
	Module   string
	StoreID  string
	Already  bool
	Tables   []Table
	Replaced string
}

type RunningError struct {
	Module string
	Where  string
	Nodes  int
}

func (*RunningError) Error() string

type Table struct {
	Name     string
	Rows     int64
	Checksum string
}

type UnlikeError = IncompatibleError

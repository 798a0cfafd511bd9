package move

import "context"
import "holon/modules/storage/postgres"
import "holon/modules/storage"

func Begin(p Params) (*Mover, error)

type DifferError struct {
	Module string
	File   string
	Where  string
	Tables []string
}

func (*DifferError) Error() string

var ErrBehind error

type ExistsError struct {
	Module  string
	Where   string
	StoreID string
	Server  bool
}

func (*ExistsError) Error() string

type Mover struct {
	Params
}

func (*Mover) CheckToFiles(ctx context.Context, module string) (r Result, err error)
func (*Mover) CheckToServer(ctx context.Context, module string) (r Result, err error)
func (*Mover) Close() error
func (*Mover) ToFiles(ctx context.Context, module string) (r Result, err error)
func (*Mover) ToServer(ctx context.Context, module string) (r Result, err error)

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

type UnlikeError struct {
	Module string
	Table  string
	Reason string
}

func (*UnlikeError) Error() string

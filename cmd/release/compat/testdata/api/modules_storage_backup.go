package backup

import "context"
import "encoding/json"
import "log/slog"
import "holon/modules/storage"
import "time"

type BadError struct {
	Dir string
	Err error
}

func (*BadError) Error() string
func (*BadError) Unwrap() error

type ExistsError struct {
	Dir   string
	Files []string
}

func (*ExistsError) Error() string

type FinishedError struct {
	Dir     string
	From    string
	TakenAt time.Time
	Err     error
}

func (*FinishedError) Error() string
func (*FinishedError) Unwrap() error

const Format = 1

type Manifest struct {
	Format     int
	Holon      string
	Node       string
	TakenAt    time.Time
	HeldMicros int64
	Stopped    bool
	Stores     []Store
}

func (Manifest) Bytes() (n int64)
func (Manifest) Modules() []string

func MovedAway(dataDir string, storeID string) (m Manifest, aside string)

type Params struct {
	Stores   []*storage.DB
	To       string
	Node     string
	Version  string
	Reserve  int64
	Summary  func(context.Context, storage.DBTX) (map[string]int64, error)
	Progress func(module string, done int64, total int64)
	Log      *slog.Logger
}

func Parse(text []byte) (m Manifest, err error)

func Read(dir string) (Manifest, error)

func Restore(ctx context.Context, p RestoreParams) (r Restored, err error)

type RestoreParams struct {
	From    string
	DataDir string
	Only    []string
	Replace bool
	Node    string
	Release string
	Prepare func(ctx context.Context, module string, tx storage.DBTX) (map[string]int64, error)
	Fetch   func(ctx context.Context, dir string) (Manifest, error)
	Placed  func(r Restored, memo json.RawMessage) error
	Memo    json.RawMessage
	Log     *slog.Logger
}

type Restored struct {
	Manifest Manifest
	Stores   []RestoredStore
	Replaced string
	Finished bool
}

type RestoredStore struct {
	Module   string
	StoreID  string
	Prepared map[string]int64
}

type RoomError struct {
	Dir      string
	Need     int64
	Free     int64
	Journals bool
}

func (*RoomError) Error() string

type Stopped struct {
	DataDir string
	Modules []string
	Move    bool
}

type Store struct {
	Module  string
	File    string
	StoreID string
	Bytes   int64
	SHA256  string
	Schema  map[string]int64
	Rows    map[string]int64
	Summary map[string]int64
}

func Take(ctx context.Context, p Params) (m Manifest, err error)

func TakeStopped(ctx context.Context, p Params, s Stopped) (m Manifest, aside string, err error)

type TargetError struct {
	Dir    string
	Reason string
	Err    error
}

func (*TargetError) Error() string
func (*TargetError) Unwrap() error

func Verify(ctx context.Context, dir string) (Manifest, error)
